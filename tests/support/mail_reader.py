"""Reads what a mail says and what a page shows, with only the standard library, to check the importer from outside.

Addresses and the footers of list servers do not count, because an import removes them on purpose.
"""

import re
from collections import Counter
from dataclasses import dataclass, field
from email import header
from email.message import Message
from html.parser import HTMLParser
from urllib.parse import parse_qs, unquote, urlsplit

INLINE_TAGS = {
    "a",
    "b",
    "i",
    "u",
    "s",
    "em",
    "strong",
    "span",
    "font",
    "wbr",
    "code",
    "strike",
    "del",
    "sub",
    "sup",
    "small",
    "tt",
}
URL = re.compile(r"https?://[\w-]+\.[\w.~:/?#@!$&'*+,;=%-]*[A-Za-z0-9/]")
ADDRESS = re.compile(r"(?<![\w.+=%&$'-])[\w.+=%&$'-]+(?:@|[\s>]+at[\s>]+|\(a\)| ?[\[(]at[\])] ?)[\w-]+(?:\.[\w-]+)+")
PLACEHOLDER = re.compile(r"\[(?:cid|image):[^]]*\]|(?:mailto:|tel:|data:image/|[<(]#)[^\s>]*|&#?\w+;|^[> ]*\d+\. ", re.MULTILINE)
FOOTER_PHRASES = (
    r"You received this message because.{0,200}?group\.",
    r"To unsubscribe.{0,90}?(?:e-?mail(?: to|:)|visit)",
    r"For additional commands, e-mail",
    r"To view this discussion.{0,40}?visit",
    r"(?<!\S)\S+ mailing list",
)
FOOTER = re.compile("|".join(FOOTER_PHRASES).replace(" ", r"[\s>]+"), re.DOTALL)
FOOTER_LINK = re.compile(r"listinfo|groups\.google\.com/d/")


@dataclass
class Content:
    text: str = ""
    struck: str = ""
    links: set[str] = field(default_factory=set)
    files: list[bytes] = field(default_factory=list)


class _Html(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.content = Content()
        self.open_tags = Counter[str]()

    def handle_starttag(self, tag, attrs) -> None:
        values = dict(attrs)
        self.open_tags[tag] += 1
        if tag not in INLINE_TAGS:
            self.content.text += f"\n{values.get('alt') or ''}\n"
        if tag in ("a", "img") and values.get("width") not in ("0", "1"):
            self.content.links.add((values.get("href") or values.get("src") or "").strip())

    def handle_endtag(self, tag) -> None:
        if tag not in self.open_tags:
            return
        self.open_tags -= Counter([tag])
        if tag not in INLINE_TAGS:
            self.content.text += "\n"

    def handle_data(self, data) -> None:
        if not self.open_tags.keys() & {"style", "script", "title"}:
            self.content.text += data
        if "s" in self.open_tags:
            self.content.struck += f"{data} "


def read_html(html: str) -> Content:
    reader = _Html()
    reader.feed(html)
    reader.close()
    return reader.content


def read_mail(mail: Message) -> Content:
    """Return the content of all parts and alternatives."""
    content = Content()
    for part in mail.walk():
        data = part.get_payload(decode=True)
        if not data:
            continue
        if part.get_filename() or not part.get_content_type().startswith(("text/plain", "text/html", "multipart/")):
            content.files.append(data)
            continue
        text = _decoded(data, part.get_content_charset())
        if part.get_content_type() == "text/html":
            html = read_html(text)
            # Mail programs make links of words such as setup.py. Those count as words.
            guessed = {link for link in html.links if _target(link) in html.text.casefold() and link not in html.text}
            content.links |= {link for link in html.links - guessed if URL.match(link)}
            text = html.text
        else:
            if str(part.get_param("delsp")).lower() == "yes":
                text = re.sub(r" \r?\n>* ?", "", text)
            content.links.update(URL.findall(text))
        content.text += f"\n{text}"
    return content


def _decoded(data: bytes, charset: str | None) -> str:
    """Words in an unknown charset cannot be compared, so they are left out."""
    for candidate in ("utf-8", charset) if not data.isascii() else (charset, "ascii"):
        try:
            return data.decode(candidate or "ascii")
        except (ValueError, LookupError):
            continue
    return " ".join(word.decode() for word in data.split() if word.isascii())


def words(text: str) -> list[str]:
    return re.findall(r"[^\W_]+", text.casefold())


def missing_words(sent: str, shown: str) -> set[str]:
    """A word of over three letters also counts if it is split or joined, because alternatives are wrapped differently."""
    for ignored in (FOOTER, URL, ADDRESS, PLACEHOLDER):
        sent = ignored.sub(" ", sent)
    letters = "".join(words(shown))
    return {word for word in set(words(sent)) - set(words(shown)) if len(word) <= 3 or word not in letters}


def missing_links(sent: set[str], shown: set[str]) -> set[str]:
    """Plain text may wrap a URL, so the beginning of a link that is shown counts as shown."""
    targets = [_target(link) for link in shown]
    wanted = [link for link in sent if not FOOTER_LINK.search(_target(link))]
    return {link for link in wanted if not any(target.startswith(_target(link)) for target in targets)}


def _target(link: str) -> str:
    if ".safelinks." in link:
        link = parse_qs(urlsplit(link).query).get("url", [link])[0]
    return unquote(link).partition("://")[2].rstrip("/.").casefold()


def sender_words(mail: Message) -> list[str]:
    """Return the words of the name under which a mail was sent."""
    pieces = header.decode_header(mail.get("From", ""))
    sender = "".join(piece if isinstance(piece, str) else _decoded(piece, charset) for piece, charset in pieces)
    sender = ADDRESS.sub("", re.sub("<.*?>", "", sender))
    return words(re.split(r"[\s(]via\s", sender)[0])
