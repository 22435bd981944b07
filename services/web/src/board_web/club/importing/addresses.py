"""Removes e-mail addresses from plain text and from Markdown.

There are three kinds: ordinary ones (`kim@example.org`), those within URLs, and those that pipermail has spelled out
(`kim at example.org`). The last two are often something else, so they are removed only with evidence. Every pattern is linear in
the length of the text.
"""

import re
from collections.abc import Callable
from urllib.parse import quote, unquote

from board_web.shared.markup.picture_addresses import unescaped

IsAuthor = Callable[[str], bool]

REMOVED = "…@…"
CONTROLS = re.compile("[\x00-\x08\x0e-\x1f\ud800-\udfff]")

_LATIN = "A-Za-zÀ-ž0-9"
_MARKUP = "*?`{|}~"
_PLAIN = rf"{_LATIN}.!#$%&'+=^_\-"  # In a text, "/" and markup are taken for what precedes an address.
_ESCAPED = "[-_.+#]"  # These have a backslash before them in Markdown.
ATEXT = f"{_PLAIN}{_MARKUP}/"  # RFC 5322, with dots and accents.
# The @ sign, also as URLs, HyperKitty and Mailman write it.
AT = r"(?:\\?@|＠|%(?:25)*40|&\#64;|\(a\)|--at--|[ ]?\\?[(\[]at\\?[)\]][ ]?)"
_LATIN_HOST = rf"(?:(?:[{_LATIN}]|\\?-){{1,63}}+\\?\.){{1,8}}(?:xn--[\w-]+|[A-Za-z]{{2,24}})"
_ANY_HOST = r"(?:[\w-]{1,63}+\.){1,8}[^\W\d_]{2,24}"
# Latin names are tried first, because Korean puts no space between an address and the next word.
HOST = f"(?P<host>{_LATIN_HOST}|{_ANY_HOST})"
_GAP = r"(?:\s|\\?>){1,40}+"  # A space, or a line break with the next line's quotation marks.

_ORDINARY = re.compile(
    rf"""
    (?: (?<![{_PLAIN}]) (?!(?<=\\){_ESCAPED})                 # Only the start of a word is tried, which keeps the search linear.
        (?: [{_PLAIN}] | \\{_ESCAPED} )
      | (?: "[^"\n]{{1,64}}+" | [^\W{_PLAIN}]{{1,64}}+ ) (?=@)  # "tom sue"@ and иван@
    )
    (?: (?: [{_PLAIN}] | \\{_ESCAPED} )*?
        (?: \\?[{_MARKUP}] ){{0,3}}                           # **kim**@
        (?: {AT} | @(?=[ ]?\n){_GAP} )                        # A mail program may wrap the line after the @.
        (?! \dx\.(?:png|jpe?g|gif|webp|svg)\b )               # map@2x.png is a picture for dense screens.
        {HOST}
    )+                                                        # A match has all addresses that touch each other.
    """,
    re.VERBOSE,
)

_URL = re.compile(
    r"""(
    (?: https?:// | (?<![\w@.-])www\. ) [\w.:-]{1,260}+ [/?\#]  # With an @ before the path, it counts as ordinary text.
    (?: [^\s<>"()\[\]] | \([^\s<>"()]{0,200}\) )*+              # An unmatched bracket ends it, as in a Markdown link.
    )""",
    re.VERBOSE | re.IGNORECASE,
)
_URL_WITH_USER = re.compile(rf"https?://[\w.:%-]{{1,200}}+@{HOST}")
_IN_URL = re.compile(
    rf"""
      (?P<local> (?: [\w.+\\-] | %2[BbEe] | %3[Dd] ){{1,128}}? ) {AT} {HOST}
    | %(?:25)*[0-9A-Fa-f]{{2}} | [\w.+\\-]{{1,64}}            # Skips an encoded separator, or a word that begins no address.
    """,
    re.VERBOSE,
)
# An address in such a URL is somebody's own: it manages a subscription, or is a link of Google Groups' footer.
_PERSONAL_URL = re.compile(r"unsub|opt-?out|/options/|/msgid/|mailto|mail(?:_?address)?=|[?&](?:to|user|authuser)=", re.I)
# Outlook sends links through a redirection, whose other parameters have the reader's address.
_SAFE_LINK = re.compile(r"https://\w+\.safelinks\.protection\.outlook\.com/[\w/-]*\?url=(?P<target>http[^&]+)&.*\w")

_SPELLED = re.compile(
    rf"""
    (?: (?P<marked> < | (?i:mailto:) ) (?: (?=[ ]?\n){_GAP} )? )?  # Gmail wraps the line after the <.
    (?<![{_LATIN}])
    (?=                                                       # Matches may overlap, as in "me at kim.lee at example.org".
        (?P<local> (?: [{ATEXT}] | \\{_ESCAPED} ){{1,64}}+ ) {_GAP}
        (?P<word> [^\s>]{{1,20}}+ ) {_GAP}                    # Pipermail writes "at" in the list's language.
        {HOST}
        (?P<closed> \\?[>\]] )?
        (?P<wrote> {_GAP} (?:wrote|writes): )?
    )
    """,
    re.VERBOSE,
)
_WORDS_FOR_AT = {"at", "en", "em", "à", "a", "chez", "bei", "op", "på", "na", "на", "＠"}
_HEADER_NAMES = "from|to|cc|bcc|reply-to|sender|e-?mail|von|an|kopie|de|à|pour|para|van|aan|보낸 ?사람|받는 ?사람|참조"
_QUOTED_HEADER = re.compile(
    rf"""
    ^ (?:[^\S\n]|[>*\\])*+ (?-x:{_HEADER_NAMES}) [*\\\s]{{0,4}} : .*
    (?: (?: \n [^\n:\w]*+ \w [^\n:]*+ ){{1,20}} (?= \n [^\n\w]*+ [\w-]++ : )  # Wrapped lines up to the next header,
      | (?: (?: (?<=[,;]) | (?<=[,;][ ]) | (?<=[ ]at) ) \n .* ){{1,20}}       # or after a line that is plainly unfinished.
    )?
    """,
    re.VERBOSE | re.IGNORECASE | re.MULTILINE,
)


def without_addresses(text: str, is_author: Callable[[str], bool]) -> str:
    """Replace addresses by "…@…". "look at example.org" stays, and so does an @ in a URL, unless it is plainly a person's."""
    pieces = _URL.split(CONTROLS.sub("", text))  # Text and URLs alternate.
    pieces[::2] = [_ORDINARY.sub(REMOVED, piece) for piece in pieces[::2]]
    pieces[1::2] = [_clean_url(url, is_author) for url in pieces[1::2]]
    return _without_spelled("".join(pieces), is_author)


def breaks_a_link(text: str, is_author: IsAuthor) -> bool:
    """Return whether `without_addresses` breaks a link of this text, other than one that the list server has added."""
    if _URL_WITH_USER.search(text):
        return True
    urls = [url for url in _URL.findall(text) if not re.search("/options/|/msgid/", url)]
    return any(REMOVED in _clean_url(url, is_author) for url in urls)


def address_of(found: re.Match[str] | None) -> str:
    """Return the address in a match with the groups `local` and `host`, in lower case."""
    if found is None:
        return ""
    return unescaped(f"{found['local']}@{found['host']}").lower().lstrip("'.-")


def _clean_url(url: str, is_author: IsAuthor) -> str:
    if redirection := _SAFE_LINK.match(url):
        target = unquote(unescaped(redirection["target"]))
        url = quote(target, safe="%/:?#@!$&+,;=") + url[redirection.end() :]
    is_personal = bool(_PERSONAL_URL.search(url))

    def replace(found: re.Match[str]) -> str:
        if found["host"] and (is_personal or is_author(unquote(address_of(found)))):
            return REMOVED
        return found[0]

    return _IN_URL.sub(replace, url)


def _without_spelled(text: str, is_author: IsAuthor) -> str:
    evident = _evident_addresses(text)
    kept = []
    position = 0
    for found in _SPELLED.finditer(text):
        address = address_of(found)
        if found.end() >= position and (address in evident or is_author(address)):
            kept.append(text[position : found.end()])
            position = found.end("host")
    return REMOVED.join([*kept, text[position:]])


def _evident_addresses(text: str) -> set[str]:
    """Return the spelled-out addresses that stand where only an address can: in <>, before "wrote:", or in a quoted header."""
    evident = set()
    for found in _SPELLED.finditer(text):
        is_enclosed = found["marked"] and found["closed"]
        has_one_sign = found["marked"] or found["wrote"] or found["closed"] in (">", r"\>")
        if is_enclosed or (found["word"] == "at" and has_one_sign):
            evident.add(address_of(found))
    for header in _QUOTED_HEADER.findall(text):
        evident.update(address_of(found) for found in _SPELLED.finditer(header) if found["word"] in _WORDS_FOR_AT)
    return evident
