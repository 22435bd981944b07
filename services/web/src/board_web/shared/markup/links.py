"""Finds and normalizes URLs and e-mail addresses in users' text.

The hard part is where a URL ends, because Korean puts no space between a word and its grammatical particle: in
`example.com/a에서`, the suffix 에서 ("at") belongs to the sentence. Hangul syllables are 가-힣, and lone letters are ㄱ-ㅣ.
"""

import re
from collections.abc import Callable, Iterator
from urllib.parse import quote

_LABELS = r"(?:[a-z0-9][a-z0-9-]{0,62}\.){1,8}"  # The ASCII labels of a host name, before its top-level domain.
_ANY_LABELS = r"(?:[\w-]{1,63}\.){0,8}"  # The same in any script. 한국 below is Korea's Hangul top-level domain.
_END_OF_HOST = r"(?!\.?[A-Za-z0-9]|[-_@])"  # Nothing follows that would continue the host name.
_PORT = "(?::[0-9]{1,5})?"
_MAIL = rf"(?i:[a-z0-9][a-z0-9._%+-]{{0,63}}@{_LABELS}[a-z]{{2,24}}){_END_OF_HOST}(?!:[A-Za-z])"  # Not git@host:path.
# An optional `user:password@`, and then a host name or an IPv6 address in brackets.
_HOST = rf"(?:[A-Za-z0-9._~%:-]{{1,200}}@)?(?:{_ANY_LABELS}(?:[A-Za-z0-9_-]{{1,63}}|(?<=\.)한국)|\[[0-9A-Fa-f:.]{{2,45}}\])"
# Without a scheme or www, only the top-level domains in _SITE count, so that `settings.py` is not linked. The following ones
# count only before a path, so that `java.io` is not linked either.
_TOP_BEFORE_PATH = "io|dev|me|co|ai|app|be|ly|gl|gle|tv|wiki|us|so|gg|do|site"
_SITE = rf"(?:(?i:www\.{_LABELS}[a-z]{{2,24}})|{_LABELS}(?:com|net|org|edu|gov|kr|(?:{_TOP_BEFORE_PATH})(?=/)))"
# Word characters except lone Hangul letters (ㅋㅋ is laughter), URL punctuation, and one of ·–|^ if a word character follows.
_PATH = r"(?P<path>[/?#](?:[^\Wㄱ-ㅣ]|[-.~:/?#\[\]@!$&'()*+,;=%]|[·–|^](?=[^\Wㄱ-ㅣ]))*)?"
_BARE = re.compile(  # A URL with a scheme, a mail address, or a site without a scheme. Port and path follow unless it is mail.
    rf"(?:(?<![A-Za-z0-9])(?i:https?)://{_HOST}|(?<![A-Za-z0-9._%+@/\\-])(?:{_MAIL}(?P<mail>)|{_SITE}{_END_OF_HOST}))"
    rf"(?(mail)|{_PORT}{_PATH})"  # The empty group `mail` only records which alternative has matched.
)
_WITHOUT_SCHEME = re.compile(rf"(?i:{_ANY_LABELS}[\w-]{{1,63}}\.(?P<top>[a-z]{{2,24}}|한국)){_PORT}(?P<rest>[/?#]|$)")
_FILE_ENDINGS = {  # `notes.md` is a file, not a site, unless a slash follows.
    *("md", "py", "js", "ts", "sh", "rs", "go", "java", "txt", "html", "json", "xml", "yml", "yaml", "toml", "csv", "ics", "log"),
    *("pdf", "hwp", "hwpx", "doc", "docx", "xls", "xlsx", "ppt", "pptx", "zip", "exe", "png", "jpg", "jpeg", "gif", "svg"),
}
_ALLOWED = re.compile(r"(?i:https?://[^/?#]|mailto:.)|/(?!/)|#.")  # A URL, a mail address, a local path or a #fragment.
_LONE_PERCENT = re.compile("%(?![0-9A-Fa-f]{2})")

_HANGUL = re.compile("[가-힣]+")
_PARTICLES = re.compile(  # Up to three Korean particles or forms of "to be".
    "(?:에서|에게|에|으로|로|부터|까지|처럼|보다|이랑|랑|이나|나|하고|이라고|라고|이라는|라는|은|는|이|가|을|를|의|와|과|도|만|요"
    "|입니다|입니까|이에요|이예요|예요|이고|이며|이다|이죠|인데|이야|임){1,3}"
)
# Almost no noun ends in these particles, so they can be cut off a word. Many nouns (마을, village) end like the other particles.
_SURE_PARTICLE = re.compile("(?<=[가-힣]{2})(?:에서[는도]?|를|입니다)$")
_GOES_ON = re.compile(r"[-_/=&%+#0-9]|\.[A-Za-z]")  # After a Hangul word, this shows that the URL continues.
# URLs in which Hangul after Latin letters or digits is part of a name: /wiki/C언어, ?q=kafka설치, /2026년
_WIKI = re.compile("/w(?:iki)?/")
_MIXED_NAME = re.compile(r"(?:[?&](?:q|query|search|keyword)=[^&#]*|/[A-Z]|[_=-][0-9]{1,4}|/[0-9]{1,2}|/(?:19|20)[0-9]{2})$")
_SECOND_ADDRESS = re.compile("[,;]https?://")
_OPENERS = {")": "(", "]": "["}


def target(written: str) -> str:
    """Return the `href` for a typed address, adding a scheme if it names a site or a mailbox."""
    site = _WITHOUT_SCHEME.match(written.removeprefix("//"))
    if re.fullmatch(_MAIL, written):
        written = f"mailto:{written}"
    elif site and (site["rest"] == "/" or site["top"].lower() not in _FILE_ENDINGS):
        written = f"https://{written.removeprefix('//')}"
    return quote(_LONE_PERCENT.sub("%25", written), safe="%/:?#[]@!$&'()*+,;=~", errors="replace")


def is_allowed(href: str) -> bool:
    """Allow only http(s), mailto and local paths. So `[속보](종합)` is not a link, and neither is `javascript:`."""
    return bool(_ALLOWED.match(href))


def find(text: str, on_read: Callable[[int], None]) -> Iterator[tuple[int, int]]:
    """Yield the start and end of each address in plain text. `on_read` gets each match's length, to account for the work."""
    position = 0
    while match := _BARE.search(text, position):
        on_read(len(match[0]))
        position = match.start("path") + len(_without_sentence(match["path"])) if match["path"] else match.end()
        yield match.start(), position


def _without_sentence(path: str) -> str:
    """Trim what belongs to the surrounding sentence from a URL's path: punctuation, brackets and particles."""
    path = _SECOND_ADDRESS.split(path, maxsplit=1)[0]
    path = _before_particle(_balanced(path))
    return _balanced(path).rstrip(".,;:!?'*~")


def _balanced(path: str) -> str:
    """Cut the path at the first unmatched bracket."""
    unmatched_offsets: list[int] = []
    for bracket in re.finditer(r"[][()]", path):
        if bracket[0] not in _OPENERS:
            unmatched_offsets.append(bracket.start())
        elif unmatched_offsets and path[unmatched_offsets[-1]] == _OPENERS[bracket[0]]:
            unmatched_offsets.pop()
        else:
            unmatched_offsets.append(bracket.start())
            break
    return path[: unmatched_offsets[0]] if unmatched_offsets else path


def _before_particle(path: str) -> str:
    """Cut the path where Hangul that belongs to the sentence begins. Wiki paths, and paths with a Hangul word, expect Hangul."""
    expects_hangul = is_wiki = bool(_WIKI.match(path))
    for word in _HANGUL.finditer(path):
        start = word.start()
        # Only the end matters, and reading the whole prefix for each word would take quadratic time.
        before = path[max(0, start - 100) : start]
        if not _GOES_ON.match(path, word.end()):  # A word in the middle of the URL is never cut off.
            is_particle = bool(_PARTICLES.fullmatch(word[0]))
            if before[-1] == "/" and is_particle and not is_wiki:  # A whole segment is only a particle.
                return path[:start]
            # Hangul without a separator before it begins the sentence, unless it continues a name.
            if before[-1] not in "/=#_+&-" and (is_particle or not (expects_hangul or _MIXED_NAME.search(before))):
                return path[:start]
            if before[-1] in "/=#" and (particle := _SURE_PARTICLE.search(word[0])):  # A Hangul name, then a particle.
                return path[: start + particle.start()]
        expects_hangul = True  # This word was kept as part of the URL.
    return path
