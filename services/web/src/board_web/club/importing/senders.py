"""Finds out who wrote a mail.

To pass DMARC, list servers put their own address into `From`, and the author's elsewhere. Whoever confirms an address gets its
texts, so no address is better than a doubtful one, and a list's own address is never returned.

For another list server, add a pattern to `_REWRITTEN_NAMES` or `_ENCODED_ADDRESSES`, or a function to `_ADDRESS_RULES`, and a row
to `test_sender`.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from email import utils
from email.message import Message as Mail
from functools import partial

from board_web.club.importing.addresses import AT, ATEXT, HOST, address_of
from board_web.club.importing.charsets import Decoder
from board_web.club.importing.names import NAMELESS_END

_Decode = Callable[[str], str]
FROM_MAX = 1000  # Characters of a name that are compared with the patterns.
_ADDRESS = re.compile(
    rf"""
    (?P<marked> < | (?i:mailto:) )?
    (?<![\w{ATEXT}]) (?P<local> [\w{ATEXT}]+ | "[^"]+"(?=@) )
    (?: {AT} | [ ]at[ ]
      | [ ][^\sA-Z]{{1,20}}[ ] (?= [^\s@)]+ (?: $ | > | [ ]\( ) )  # Pipermail translates "at": kim en example.org (Kim)
    )
    {HOST}
    """,
    re.VERBOSE,
)
# An archive may disguise an address beyond recovery, as in "jo @ending from ex@mple@org (Jo Kay)".
_DISGUISED_ADDRESS = re.compile(r"(?=[^(]*(?:@| at ))(?P<address>[^()<>]+) \((?P<name>.*)\)")
# The forms in which list servers rewrite a name. The first that matches counts, but only with evidence of a list.
_REWRITTEN_NAMES = (
    re.compile(r"(?P<name>.*?)\( ?via (?P<list>.*)"),  # Sympa: "Ann Lee" (via walk Mailing List)
    re.compile(r"(?P<name>)via (?P<list>.* Mailing List)"),  # The same without a name.
    re.compile(r"(?P<list>.* Mailing List)\W+on behalf of ?(?P<name>[^()]*)\)?"),  # "walk Mailing List" (on behalf of Ann Lee)
    re.compile(r"(?P<name>.*) (?:via |Via (?=\S+\.\S+$))(?P<list>.*)"),  # Mailman, Google Groups and Groups.io: Ann Lee via Walk
)
# Addresses that contain the author's.
_ENCODED_ADDRESSES = (
    re.compile(r"(?P<local>.+)@(?P<host>.+\..+)\.invalid"),  # ezmlm: ann@example.org.INVALID
    re.compile(r"prvs=\w+=(?P<local>.+)@(?P<host>.+)"),  # A signed envelope sender (BATV): prvs=1a2b=ann@example.org
    re.compile(r"(?P<local>.+)=40(?P<host>.+)@dmarc\..+"),  # The IETF's lists: ann=40example.org@dmarc.ietf.org
    re.compile(r"(?P<local>[^=]+)=(?P<host>[^=]+\.[a-z]+)@(?:(?:.+\.)?groups\.io|lists\..+)"),  # ann=example.org@groups.io
)
_LIST_HEADERS = "List-Post", "X-BeenThere", "X-Mailing-List", "Mailing-List"
_LIST_HOSTS = {"googlegroups.com", "yahoogroups.com", "groups.io"}
_LIST_ROLE = re.compile(r"[-+](?:owners?|bounces|request|admin|noreply)(?=@)")  # walk-owner@ belongs to the list walk@.


@dataclass(frozen=True)
class Person:
    name: str
    address: str  # In lower case; it may be empty.


@dataclass(frozen=True)
class _Rewritten:
    """A mail whose `From` has the author's name with the list's address."""

    mail: Mail
    decode: _Decode
    name: str
    list_address: str

    def is_personal(self, address: str) -> bool:
        return address not in ("", self.list_address) and not _is_list(address, self.mail)

    def person(self, header: str) -> Person:
        return _person(self.mail.get(header, ""), self.decode)

    def everybody(self, header: str) -> list[Person]:
        pairs = utils.getaddresses([self.mail.get(header, "").replace("(a)", "@")])  # HyperKitty's (a) would be a comment.
        return [_person(f"{name} <{address}>", self.decode) for name, address in pairs]

    def people(self, header: str) -> list[Person]:
        """Return everybody in a header but the list."""
        return [person for person in self.everybody(header) if self.is_personal(person.address)]


def author_of(mail: Mail, charset: str | None, decoder: Decoder | None = None) -> Person:
    """Return the name under which the mail was sent, and its author's own address. `charset` is for raw 8-bit headers."""
    decode = partial((decoder or Decoder()).header, text_charset=charset)
    shown = _person(mail.get("From", ""), decode)
    own_name = _name_before_rewriting(shown, mail, decode)
    name = shown.name if own_name is None else own_name
    if _decoded(shown.address) != shown.address:
        return Person(name, _decoded(shown.address))
    if own_name is None and not _is_list(shown.address, mail):
        return shown
    rewritten = _Rewritten(mail, decode, name, shown.address)
    name = rewritten.person("X-Original-From").name or name  # This also covers servers that translate "via".
    for rule in _ADDRESS_RULES:
        for address in rule(rewritten):
            if rewritten.is_personal(address):
                return Person(name, _decoded(address))
    return Person(name, "")


def _person(header: str, decode: _Decode) -> Person:
    """Parse `Name <address>`, or pipermail's `name at example.org (Name)`."""
    header = decode(header)
    found = _ADDRESS.fullmatch(utils.parseaddr(header)[1])
    if found is None or found[0] not in header:  # It is not as in RFC 5322, so the first address in <> counts, or the first.
        found = max(_ADDRESS.finditer(header), key=lambda candidate: bool(candidate["marked"]), default=None)
    if found is None and (disguised := _DISGUISED_ADDRESS.fullmatch(header[:FROM_MAX])):
        repeats_address = "@" in disguised["name"] or disguised["name"] == disguised["address"]
        return Person(header[:2] + NAMELESS_END if repeats_address else _unquoted(disguised["name"]), "")
    if re.search("[<(]", header):
        name = re.sub(r"<[^<>]*>", "", header)
    else:  # Without brackets, every word with an @ is an address, even a malformed one.
        name = " ".join(word for word in _ADDRESS.sub("@", header).split() if "@" not in word)
    name = re.sub(r"<[^<>]*|[>\\]|\(\)", "", _ADDRESS.sub("", name)).strip(", ")
    if name.startswith("(") and name.endswith(")"):
        name = name[1:-1]
    return Person(_unquoted(name), address_of(found))


def _unquoted(name: str) -> str:
    bare = " ".join(name.strip("'\" ").split())
    has_open_nickname = bare.count('"') == 1 and ' "' in bare  # Ann "Boots" has lost its own closing mark.
    return f'{bare}"' if has_open_nickname else bare


def _name_before_rewriting(shown: Person, mail: Mail, decode: _Decode) -> str | None:
    """Return the name without what a list server has added, or None if it has added nothing."""
    list_tag = f"[{shown.address.partition('@')[0]}]"  # Yahoo: "Ann Lee ann@example.org [walk]" <walk@yahoogroups.com>
    has_two_addresses = decode(mail.get("From", "")).count("@") > 1
    is_sent_to_itself = shown.address == _person(mail.get("To", ""), decode).address
    if shown.name.lower().endswith(list_tag) and (has_two_addresses or is_sent_to_itself or _is_list(shown.address, mail)):
        return _unquoted(shown.name[: -len(list_tag)])
    for pattern in _REWRITTEN_NAMES:
        if found := pattern.fullmatch(shown.name[:FROM_MAX]):
            rewritten = _Rewritten(mail, decode, _unquoted(found["name"]), shown.address)
            return rewritten.name if _has_evidence(rewritten, found["list"]) else None
    if is_sent_to_itself and "X-Original-From" in mail:
        return shown.name
    return None


def _has_evidence(rewritten: _Rewritten, list_name: str) -> bool:
    """Return whether more than the word "via" shows that a list has rewritten `From`. It is also in "Amici della via Appia"."""
    mail = rewritten.mail
    address = rewritten.list_address
    if _is_list(address, mail) or _decoded(address) != address or "Mailing List" in list_name:
        return True
    other_addresses = _original_headers(rewritten) + _recipient_with_the_name(rewritten)
    if any(map(rewritten.is_personal, other_addresses)):
        return True
    recipients = rewritten.everybody("To") + rewritten.everybody("Cc")
    if Person(list_name, address) in recipients + rewritten.everybody("Reply-To"):
        return True
    local_part = re.sub(r"\W", "", address.partition("@")[0])
    is_named_after_address = len(local_part) > 1 and re.sub(r"\W", "", list_name.lower()).startswith(local_part)
    if "To" not in mail:  # Pipermail keeps neither the recipients nor the list's headers.
        return is_named_after_address
    is_sent_to_itself = any(person.address == address for person in recipients)
    return is_sent_to_itself and (is_named_after_address or not _resembles(address, rewritten.name))


def _decoded(address: str) -> str:
    for pattern in _ENCODED_ADDRESSES:
        if found := pattern.fullmatch(address[:FROM_MAX]):
            return address_of(found)
    return address


def _is_list(address: str, mail: Mail) -> bool:
    address = _LIST_ROLE.sub("", address)
    if address.partition("@")[2] in _LIST_HOSTS:
        return True
    if f"<{address.replace('@', '.')}>" in mail.get("List-Id", "").lower():
        return True
    # Only a header's first address counts, because a second may be the owner's.
    return any(address == address_of(_ADDRESS.search(mail[header])) for header in _LIST_HEADERS if header in mail)


def _original_headers(rewritten: _Rewritten) -> list[str]:
    """Google Groups and Sympa keep the original header."""
    return [rewritten.person(header).address for header in ("X-Original-From", "X-Original-Sender")]


def _within_the_name(rewritten: _Rewritten) -> list[str]:
    """Yahoo, and Sympa with some settings, move the address into the name."""
    header = rewritten.decode(rewritten.mail.get("From", ""))
    return [address_of(found) for found in _ADDRESS.finditer(header) if "@" in found[0]]


def _recipient_with_the_name(rewritten: _Rewritten) -> list[str]:
    """Mailman adds the author to `Reply-To` or `Cc`. It calls ann@example.org "ann---" if she has no name."""
    name = rewritten.name.removesuffix("---")
    people = rewritten.people("Reply-To") + rewritten.people("Cc")
    return [person.address for person in people if name and name in (person.name, person.address.partition("@")[0])]


def _envelope_sender(rewritten: _Rewritten) -> list[str]:
    """Mailman 3 records who delivered the mail."""
    return [rewritten.person("X-MailFrom").address]


def _reply_address_without_name(rewritten: _Rewritten) -> list[str]:
    """If `From` had no name, Mailman shows that of the subscription, and `Reply-To` has only the address.

    An author may also have directed replies to somebody else, so the address must resemble the name, or be the only one that
    Mailman can have added.
    """
    people = rewritten.people("Reply-To")
    if len(people) != 1 or people[0].name:
        return []
    address = people[0].address
    is_only_candidate = "X-Mailman-Version" in rewritten.mail and all(person.name for person in rewritten.people("Cc"))
    return [address] if is_only_candidate or _resembles(address, rewritten.name) else []


def _resembles(address: str, name: str) -> bool:
    local_words = re.findall(r"[^\W\d_]+", address.partition("@")[0])
    name_words = re.findall(r"[^\W\d_]+", name.lower())
    initials = "".join(word[0] for word in name_words)
    if any(word in local_words for word in [initials, *name_words]):
        return True
    return any(word in "".join(local_words) for word in name_words if len(word) >= 3)


# Each rule returns candidates for the author's address. The most reliable rule comes first.
_ADDRESS_RULES = _original_headers, _within_the_name, _recipient_with_the_name, _envelope_sender, _reply_address_without_name
