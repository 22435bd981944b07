"""Converts a mail's HTML into the board's Markdown.

nh3 repairs the HTML as a browser would, and markdownify walks it. For an element `x` it calls `convert_x` with the converted
content and `parent_tags`, the set of enclosing tags, to which this file adds the inherited styles. The methods here replace those
whose output the board would show differently: in its Markdown, each line break counts, and a backslash does not always escape.

To support another element, add it to `_TAGS`, its attributes to `_ATTRIBUTES`, and a row to `test_html_is_shown`.
"""

import re
from collections.abc import Mapping
from itertools import islice
from string import ascii_lowercase
from textwrap import indent
from urllib.parse import quote, unquote

import nh3
from bs4 import BeautifulSoup, Tag
from bs4.element import NavigableString
from markdownify import ATX, MarkdownConverter

from board_web.club.importing import escaping, html_hidden, html_styles, html_tables
from board_web.club.importing.addresses import CONTROLS
from board_web.club.importing.mail_texts import Text
from board_web.shared.markup import links, parser

HTML_MAX = 1_000_000  # Characters.
ELEMENTS_MAX = 20_000  # Parsing takes quadratic time in the depth of nesting.
DEPTH_MAX = 150  # markdownify recurses, with four calls for each level.
LABEL_MAX = parser.LABEL_MAX // 2  # Leaves room for the markers of styles.

_LIKE_DIV = {
    *("address", "article", "aside", "caption", "center", "dd", "details", "dl", "dt", "fieldset", "figcaption", "figure"),
    *("footer", "form", "header", "legend", "main", "nav", "option", "section", "summary", "textarea"),
}
_EMBEDDED = {"area", "audio", "embed", "iframe", "object", "source", "video"}
_LIKE_SPAN = {"b", "strong", "i", "em", "s", "strike", "del", "span", "font", "u", "ins", "code", "small", "big", "mark"}
_TAGS = {
    *("div", "p", "pre", "br", "hr", "blockquote", "q", "sup", "a", "img", "ul", "ol", "li", "h1", "h2", "h3", "h4", "h5", "h6"),
    *("table", "tbody", "tr", "td", "th", *_LIKE_DIV, *_EMBEDDED, *_LIKE_SPAN),
}
_ATTRIBUTES = {
    *("style", "class", "id", "role", "href", "src", "data", "alt"),
    *("start", "value", "type", "reversed", "colspan", "rowspan"),
}
_SCHEMES = nh3.ALLOWED_URL_SCHEMES | {"cid", "file", "git", "sftp", "smb", "skype", "zoommtg"}
_cleaner = nh3.Cleaner(
    tags=_TAGS, clean_content_tags=html_hidden.NEVER_SHOWN, attributes={"*": _ATTRIBUTES}, url_schemes=_SCHEMES
)

_ONE_LINE = "_inline"  # markdownify's entry in `parent_tags` for places without line breaks, such as headings.
_IN_LINK = "_link"
_BREAK = "\x04"  # Stands before the newline of a <br>, because markdownify merges newlines that touch.
_BLANK = f" \n{_BREAK}"
# A file path turns off the escapes of its whole line. These characters would then break the links and styles around them.
_DISTURBS_MARKUP = {escaping.IN_FRAGMENT: re.compile(r"`|~~|^~|~$"), escaping.IN_LABEL: re.compile(r"[`~\[\]]")}
_BLANK_LINES = re.compile(r"^([> ]*+\n)\1+", re.MULTILINE)


def convert(html: str, file_numbers: Mapping[str, int]) -> Text:
    """Convert HTML. `file_numbers` gives the index in `Message.files` for URLs such as `cid:logo`."""
    text = Text(is_markdown=True)
    beginning = _within_limits(html)
    if len(beginning) < len(html):
        text.losses.append(f"only the first {len(beginning):,} characters of its HTML were read")
    if re.search(r"<(?:svg|math)\b", beginning, re.IGNORECASE):
        text.losses.append("a drawing or a formula in its HTML is left out")
    if re.search(r"<frame\b", beginning, re.IGNORECASE):
        text.losses.append("a frame in its HTML is left out")
    visible, hidden = html_hidden.without_hidden(CONTROLS.sub("", beginning), _ATTRIBUTES, _SCHEMES)
    text.has_hidden_words = hidden.has_words
    hidden_urls = {unquote(url) for url in hidden.picture_urls}
    text.hidden_files = {number for url, number in file_numbers.items() if url in hidden_urls}
    repaired = _cleaner.clean(visible)
    repaired = CONTROLS.sub("", repaired)  # Entities such as &#1; have become characters, which would be taken for our marks.
    document = BeautifulSoup(f"<div>{repaired}</div>", "html.parser")
    converter = _Converter(text, file_numbers, beginning)
    markdown = html_styles.resolve(converter.convert_soup(document).replace(_BREAK, ""))
    markdown = "\n".join(line.rstrip() for line in markdown.split("\n"))
    text.content = _BLANK_LINES.sub(r"\1", markdown).strip("\n")
    return text


def _within_limits(html: str) -> str:
    html = html[:HTML_MAX]
    first_surplus = next(islice(re.finditer("<[A-Za-z]", html), ELEMENTS_MAX, None), None)
    return html[: first_surplus.start()] if first_surplus else html


class _Converter(MarkdownConverter):
    def __init__(self, result: Text, file_numbers: Mapping[str, int], html: str) -> None:
        super().__init__(heading_style=ATX, strip=list(_LIKE_SPAN))
        self._result = result
        self._file_numbers = file_numbers
        self._striking_selectors = html_styles.striking_selectors(html)
        self._has_backslash = "\\" in html
        self._depth = 0
        self._is_after_space = True  # Spaces collapse across elements, and vanish at the start of a line.
        self._pictures_in_link: list[str] = []

    def process_tag(self, node: Tag, parent_tags: set[str]) -> str:
        parent_tags = parent_tags | html_styles.of(node, self._striking_selectors)
        if self._depth >= DEPTH_MAX:
            self._result.losses.append("its HTML is nested so deeply that a part has lost its links and formatting")
            return self._fragment(" ".join(node.get_text(" ").split()), parent_tags)
        if node.name in _LIKE_DIV or node.name in ("tr", "td", "th"):  # The cells of a layout are shown below each other.
            node.name = "div"
        elif node.name in _EMBEDDED:
            node.name = "embed"
        elif node.name == "a" and _web_url(node, "href"):
            parent_tags |= {_ONE_LINE, _IN_LINK}
        elif node.name == "ol":
            _number_items(node)
        self._depth += 1
        rows = html_tables.data_rows(node) if node.name == "table" and _ONE_LINE not in parent_tags else []
        # markdownify's type stubs omit this method.
        markdown: str = self._table(node, rows, parent_tags) if rows else super().process_tag(node, parent_tags)  # type: ignore[misc]
        self._depth -= 1
        self._is_after_space |= markdown.endswith("\n")
        return markdown

    def process_text(self, element: NavigableString, parent_tags: set[str]) -> str:
        if html_styles.PREFORMATTED in parent_tags and _ONE_LINE not in parent_tags:
            text = re.sub(r"(?m)^ {2,}", lambda spaces: escaping.INDENT * len(spaces[0]), element.expandtabs(4))
        else:
            text = re.sub(r"[^\S\xa0]+", " ", element)
        if self._is_after_space:
            text = text.lstrip(" ")
        if text:
            self._is_after_space = text.endswith(" ")
        return f"{_BREAK}\n".join(self._fragment(line, parent_tags) for line in text.split("\n"))

    def _fragment(self, text: str, parent_tags: set[str]) -> str:
        """Escape and style text without line breaks. The spaces at its ends stay outside of the markers."""
        typed = text.strip()
        if not typed:
            return text
        self._result.needs_formatting |= html_styles.STRUCK in parent_tags
        marks = escaping.IN_LABEL if _IN_LINK in parent_tags else escaping.IN_FRAGMENT
        if self._has_backslash and _DISTURBS_MARKUP[marks].search(typed):
            escaped = escaping.as_code(typed, marks)
        else:
            escaped = escaping.escape(typed, marks)
        return text.replace(typed, html_styles.enclose(escaped, parent_tags))

    def convert_br(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        return " " if _ONE_LINE in parent_tags else f"{_BREAK}\n"

    def convert_hr(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        return " " if _ONE_LINE in parent_tags else "\n\n---\n\n"

    def convert_div(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        """Gmail and Apple Mail write each line as a div. Blank lines around an inner block are kept."""
        if _ONE_LINE in parent_tags:
            return f" {text} "
        lines = text.strip(" ").removeprefix("\n").removesuffix("\n")
        return f"\n{lines}\n" if lines else "\n"

    def convert_p(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        if "MsoNormal" in str(element.get("class")):  # Outlook writes each line as a paragraph without margins.
            return self.convert_div(element, text, parent_tags)
        return _block(text, parent_tags)

    def convert_pre(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        """Mail programs use <pre> for any plain text, whose links would not work in a code block."""
        return _block(text, parent_tags)

    def convert_table(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        return _block(text, parent_tags)

    def _table(self, table: Tag, rows: list[html_tables.Row], parent_tags: set[str]) -> str:
        self._result.needs_formatting = True
        captions = [self._cell(caption, parent_tags) for caption in table.find_all("caption")]
        cells = [[self._cell(cell, parent_tags) for cell in row] for row in rows]
        return _block("\n\n".join([*captions, html_tables.markdown(cells)]), parent_tags)

    def _cell(self, cell: Tag | None, parent_tags: set[str]) -> str:
        if cell is None:
            return ""
        row_styles = html_styles.of(cell.parent or cell, self._striking_selectors)
        return " ".join(self.process_tag(cell, parent_tags | row_styles | {_ONE_LINE}).split())

    def convert_blockquote(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        # Gmail indents the author's own words with a blockquote that has no border.
        is_indentation = re.search(r"margin: ?0\w* 0\w* 0\w* 40px; ?border: ?none", str(element.get("style")))
        if _ONE_LINE in parent_tags or is_indentation:
            return _block(text, parent_tags)
        lines = text.strip(_BLANK + escaping.INDENT).splitlines()
        return _block("\n".join(f"> {line}" for line in lines), parent_tags)

    def convert_ul(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        if _ONE_LINE not in parent_tags and element.parent and element.parent.name in ("ul", "ol"):
            return f"\n{indent(text.strip(_BLANK), '   ')}\n"  # Gmail puts an inner list beside its item, not into it.
        return _block(text, parent_tags)

    convert_ol = convert_ul

    def convert_li(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        text = text.strip(_BLANK + escaping.INDENT)
        if _ONE_LINE in parent_tags or not text:
            return self.convert_div(element, text, parent_tags)
        marker = f"{element.get('marker', '-')} "
        return f"\n{marker}{indent(text, ' ' * len(marker)).lstrip(' ')}\n"

    def convert_sup(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        return f"^{text}" if element.get_text().isdecimal() else text  # 10² is not 102.

    def convert_a(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        url = _web_url(element, "href")
        if not url:
            return text + self._other_target(element, parent_tags)
        label = text.strip()
        before = str(element.previous_element) if isinstance(element.previous_element, NavigableString) else ""
        if before.endswith("@") and url.rstrip("/").endswith(f"//{label}"):
            link = text  # Mail programs link the host of an address, which must stay in one piece to be found and removed.
        elif label:
            link = text.replace(label, self._link(label, url))
        else:
            link = f" {self._link(_label(CONTROLS.sub('', unquote(url.split('/')[2]))), url)} "
        if before.endswith("!"):
            link = f" {link}"  # ![ would begin a picture.
        pictures = self._pictures_in_link
        self._pictures_in_link = []
        return link + "".join(pictures)

    def _other_target(self, element: Tag, parent_tags: set[str]) -> str:
        """Show a target that the board does not link, such as a telephone number, unless the label already says it."""
        target = " ".join(unquote(str(element.get("href", ""))).split())
        is_in_label = re.sub(r"^\w+:|\W", "", target) in re.sub(r"\W", "", element.get_text())
        if is_in_label or target.lower().startswith(("#", "mailto:", "cid:")):
            return ""
        self._result.links.append(target)
        return self._fragment(f" ({CONTROLS.sub('', target)}) ", parent_tags)

    def _link(self, label: str, url: str) -> str:
        self._result.links.append(url)
        if label == url:
            return f"<{url}>"
        if len(label) > LABEL_MAX:
            return f"{label} <{url}>"
        return f"[{label}]({url})"

    def convert_embed(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        url = _web_url(element, "src") or _web_url(element, "href") or _web_url(element, "data")
        return f" {self._link(url, url)} {text} " if url else text

    def convert_img(self, element: Tag, text: str, parent_tags: set[str]) -> str:
        picture = f" {self._picture(element)} "
        if _IN_LINK in parent_tags:  # A picture may become a link, and links cannot be nested, so it follows the link.
            self._pictures_in_link.append(picture)
            return " "
        if self._is_after_space:
            picture = picture.lstrip()
        self._is_after_space = True
        return picture

    def _picture(self, element: Tag) -> str:
        label = _label(str(element.get("alt", "")))
        number = self._file_numbers.get(unquote(str(element.get("src", ""))))
        if number is not None:
            self._result.needs_formatting = True
            self._result.hidden_files.discard(number)  # The same picture may be hidden in another place.
            return f"![{label}](attachment:{number})"
        if url := _web_url(element, "src"):  # Pages load no pictures from other sites.
            return self._link(label or "picture", url)
        self._result.losses.append("a picture is not in the archive")
        return label


def _block(text: str, parent_tags: set[str]) -> str:
    return f" {text} " if _ONE_LINE in parent_tags else f"\n\n{text.strip(_BLANK)}\n\n"


def _label(text: str) -> str:
    return escaping.escape(" ".join(text.split()), escaping.IN_LABEL)


def _web_url(element: Tag, attribute: str) -> str:
    """Return the attribute as the destination of a Markdown link, or "" unless it is an HTTP(S) URL."""
    url = links.target(re.sub(r"[\t\r\n]", "", str(element.get(attribute, ""))).strip())
    if not re.match(r"https?://[^/?#]", url, re.IGNORECASE):
        return ""
    return re.sub(r"[()]", lambda bracket: quote(bracket[0]), url)


def _number_items(ordered_list: Tag) -> None:
    """Set the attribute `marker` of each item. Markdown has no lettered lists, so letters follow a bullet."""
    items = ordered_list.find_all("li", recursive=False)
    is_reversed = ordered_list.has_attr("reversed")
    number = html_tables.number(ordered_list, "start", len(items) if is_reversed else 1)
    for item in items:
        number = html_tables.number(item, "value", number)
        if ordered_list.get("type") in ("a", "A") and 1 <= number <= len(ascii_lowercase):
            item["marker"] = f"- {ascii_lowercase[number - 1]}."
        else:
            item["marker"] = f"{number}."
        number += -1 if is_reversed else 1
