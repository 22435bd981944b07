"""Finds out who wrote a mail.

To pass DMARC, list servers put their own address into `From`, and the author's elsewhere. Whoever confirms an address gets its
texts, so no address is better than a doubtful one, and a list's own address is never returned.

For another list server, add a pattern to `_REWRITTEN_NAMES` or `_ENCODED_ADDRESSES`, or a function to `_ADDRESS_RULES`, and a row
to `test_sender`.
"""

import re
from dataclasses import dataclass
from email import utils
from email.message import Message as Mail

from board_web.importing.addresses import AT, ATEXT, HOST, address_of
from board_web.importing.charsets import decode_header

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
# Names that show that the address beside them is not the author's. The first that matches counts.
_REWRITTEN_NAMES = (
    re.compile(r"(?P<name>.*?)\( ?via .*"),  # Sympa: "Ann Lee" (via walk Mailing List)
    re.compile(r"(?P<name>)via .* Mailing List"),  # The same without a name.
    re.compile(r".* Mailing List\W+on behalf of ?(?P<name>[^()]*)\)?"),  # Sympa: "walk Mailing List" (on behalf of Ann Lee)
    re.compile(r"(?P<name>.*) (?:via .*|Via \S+\.\S+)"),  # Mailman, Google Groups and Groups.io: Ann Lee via Walk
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
    charset: str | None
    name: str
    list_address: str

    def is_personal(self, address: str) -> bool:
        return address not in ("", self.list_address) and not _is_list(address, self.mail)

    def person(self, header: str) -> Person:
        return _person(self.mail.get(header, ""), self.charset)

    def people(self, header: str) -> list[Person]:
        """Return everybody in a header but the list."""
        pairs = utils.getaddresses([self.mail.get(header, "").replace("(a)", "@")])  # HyperKitty's (a) would be a comment.
        people = [_person(f"{name} <{address}>", self.charset) for name, address in pairs]
        return [person for person in people if self.is_personal(person.address)]


def author_of(mail: Mail, charset: str | None) -> Person:
    """Return the name under which the mail was sent, and its author's own address. `charset` is for raw 8-bit headers."""
    shown = _person(mail.get("From", ""), charset)
    own_name = _name_before_rewriting(shown, mail, charset)
    name = shown.name if own_name is None else own_name
    if _decoded(shown.address) != shown.address:
        return Person(name, _decoded(shown.address))
    if own_name is None and not _is_list(shown.address, mail):
        return shown
    rewritten = _Rewritten(mail, charset, name, shown.address)
    name = rewritten.person("X-Original-From").name or name  # This also covers servers that translate "via".
    for rule in _ADDRESS_RULES:
        for address in rule(rewritten):
            if rewritten.is_personal(address):
                return Person(name, _decoded(address))
    return Person(name, "")


def _person(header: str, charset: str | None) -> Person:
    """Parse `Name <address>`, or pipermail's `name at example.org (Name)`."""
    header = decode_header(header, charset)
    found = _ADDRESS.fullmatch(utils.parseaddr(header)[1])
    if found is None or found[0] not in header:  # It is not as in RFC 5322, so the first address in <> counts, or the first.
        found = max(_ADDRESS.finditer(header), key=lambda candidate: bool(candidate["marked"]), default=None)
    name = _ADDRESS.sub("", header)
    name = re.sub(r"<[^<>]*>?|[>\\]|\(\)", "", name).strip()
    if name.startswith("(") and name.endswith(")"):
        name = name[1:-1]
    return Person(_unquoted(name), address_of(found))


def _unquoted(name: str) -> str:
    bare = " ".join(name.strip("'\" ").split())
    has_open_nickname = bare.count('"') == 1 and ' "' in bare  # Ann "Boots" has lost its own closing mark.
    return f'{bare}"' if has_open_nickname else bare


def _name_before_rewriting(shown: Person, mail: Mail, charset: str | None) -> str | None:
    """Return the name without what a list server has added, or None if it has added nothing."""
    list_tag = f"[{shown.address.partition('@')[0]}]"  # Yahoo: "Ann Lee ann@example.org [walk]" <walk@yahoogroups.com>
    has_two_addresses = decode_header(mail.get("From", ""), charset).count("@") > 1
    is_sent_to_itself = shown.address == _person(mail.get("To", ""), charset).address
    if shown.name.lower().endswith(list_tag) and (has_two_addresses or is_sent_to_itself or _is_list(shown.address, mail)):
        return _unquoted(shown.name[: -len(list_tag)])
    for pattern in _REWRITTEN_NAMES:
        if found := pattern.fullmatch(shown.name[:FROM_MAX]):
            return _unquoted(found["name"])
    if is_sent_to_itself and "X-Original-From" in mail:
        return shown.name
    return None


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
    header = decode_header(rewritten.mail.get("From", ""), rewritten.charset)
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
