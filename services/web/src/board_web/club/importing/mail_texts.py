"""The text of a MIME part, and how several become one: in sequence, or as alternatives of each other.

Plain text is preferred, because it has the quotations and lines as the list saw them. It gives way to HTML that says more.
"""

import re
from dataclasses import dataclass, field, replace
from urllib.parse import unquote

from board_web.club.importing.addresses import without_addresses
from board_web.club.importing.escaping import markdown_of

WORDS_NAMED_MAX = 8  # An alternative with more words of its own is shown as well.
COMPARED_MAX = 1_000_000  # Characters. Longer alternatives are both shown.
SEARCHES_MAX = 1000  # Bounds the scans of one alternative for the words of another.
_WORD = re.compile(r"[^\W_]+")
_URL = re.compile(r"https?://[^\s<>\"()\[\]]*[\w/=]")
# What mail programs add when they derive plain text from HTML.
_GENERATED = re.compile(
    r"""
      \[(?:cid|image):[^\[\]]{0,300}\] | data:image/[^\s>)]*  # A picture.
    | \b(?:mailto|tel):[^\s>]* | [<(]\#[\w-]+[>)]             # The target of a link that leads to no web page.
    | &\#?\w{2,8};                                            # An entity that was not decoded.
    | ^[> ]*\d+\.[ ]                                          # The number of a list item.
    """,
    re.VERBOSE | re.MULTILINE,
)


@dataclass
class Text:
    content: str = ""
    is_markdown: bool = False
    needs_formatting: bool = False  # It has what plain text cannot show: struck-out words, a table, or a picture in its place.
    links: list[str] = field(default_factory=list)  # The URLs behind labels.
    losses: list[str] = field(default_factory=list)
    # What a single part's HTML hides: words, and pictures by their positions in `Message.files`.
    has_hidden_words: bool = False
    hidden_files: set[int] = field(default_factory=set)

    def as_markdown(self) -> str:
        return self.content if self.is_markdown else markdown_of(self.content)


def joined(texts: list[Text]) -> Text:
    """Return the texts one after another, as Markdown if any of them is."""
    is_markdown = any(text.is_markdown for text in texts)
    contents = [text.as_markdown() if is_markdown else text.content for text in texts]
    return Text(
        content="\n\n".join(content.strip("\n") for content in contents if content.strip()),
        is_markdown=is_markdown,
        needs_formatting=any(text.needs_formatting for text in texts),
        links=[link for text in texts for link in text.links],
        losses=[loss for text in texts for loss in text.losses],
    )


def better_of(first: Text, second: Text) -> Text:
    """Return the alternative that says more. What only the other has is added to it, or named as a loss."""
    if not all(0 < len(text.content) <= COMPARED_MAX for text in (first, second)):
        return joined([first, second])
    only_in_first = _missing_words(first, second)
    only_in_second = _missing_words(second, first)
    if second.needs_formatting or _missing_links(second.links, first) or len(only_in_second) > len(only_in_first):
        return _completed(second, first, only_in_first)
    return _completed(first, second, only_in_second)


def _completed(chosen: Text, other: Text, missing_words: list[str]) -> Text:
    if len(missing_words) > WORDS_NAMED_MAX:
        return joined([chosen, other])
    urls = _missing_links(_URL.findall(other.content), chosen)
    completed = joined([chosen, Text("\n".join(urls))])
    if missing_words:
        excerpt = " ".join(missing_words)[:200]
        loss = f"it was sent as both plain text and HTML, and only the other form has these words: {excerpt}"
        return replace(completed, losses=[*completed.losses, loss])
    return completed


def _missing_links(urls: list[str], text: Text) -> list[str]:
    letters = _letters(unquote(text.content))
    missing = []
    for index, url in enumerate(dict.fromkeys(urls)):
        essential = re.sub(r"^https?://|[?&]utm_\w+=[^&#]*", "", url)  # Google's footer counts clicks only in HTML.
        if index >= SEARCHES_MAX or _letters(unquote(essential)) not in letters:
            missing.append(url)
    return missing


def _missing_words(source: Text, other: Text) -> list[str]:
    """Return the words of `source` that `other` lacks, apart from those of URLs and addresses."""
    prose = _URL.sub(" ", _GENERATED.sub(" ", source.content))
    words = _WORD.findall(without_addresses(prose, is_author=lambda address: False))
    seen = set(_WORD.findall(other.content.casefold()))
    letters = _letters(other.content)
    missing = []
    searches = 0
    for index, word in enumerate(words):
        if word.casefold() in seen:
            continue
        seen.add(word.casefold())
        searches += 1
        # Wrapping and formatting split and join words, so the word is also looked for without spaces, beside either neighbour.
        pairs = ["".join(words[start : start + 2]).casefold() for start in (max(index - 1, 0), index)]
        if searches > SEARCHES_MAX or not any(pair in letters for pair in pairs):
            missing.append(word)
    return missing


def _letters(text: str) -> str:
    return re.sub(r"[\W_]+", "", text).casefold()
