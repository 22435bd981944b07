"""Writes one HTML element of a rendered text as Markdown, given the Markdown of its content. `rewriting` walks the elements."""

import re
from dataclasses import dataclass, field
from textwrap import indent

from board_web.shared.markup import links, picture_addresses

# In the HTML a line break follows each block, so one more makes an empty line.
_BLOCK_FORMAT = "{}\n"
_FORMATS = {
    "strong": "**{}**",
    "em": "*{}*",
    "s": "~~{}~~",
    "span": "{}",
    "hr": "***\n",
    "th": " {} |",
    "td": " {} |",
    **dict.fromkeys(("h2", "h3", "h4", "h5", "h6"), "# {}\n"),
}


@dataclass
class Element:
    """An element whose end tag has not been reached yet."""

    tag: str
    attributes: dict[str, str]
    start: int  # The position at which it begins.
    content: list[str] = field(default_factory=list)  # Its Markdown so far.
    marker: str = "- "  # Of a list item.
    next_number: int = 1  # Of a numbered list.


def as_quotation(markdown: str) -> str:
    return indent(markdown, "> ", lambda line: True)  # By default, `indent` skips empty lines.


def number_item(item: Element, numbered_list: Element) -> None:
    """Give an item its own number, which it keeps when earlier items are left out."""
    number = int(item.attributes.get("value", numbered_list.next_number))
    delimiter = ")" if numbered_list.attributes.get("class") == "parenthesis" else "."
    item.marker = f"{number}{delimiter} "
    numbered_list.next_number = number + 1


def to_markdown(element: Element, text: str) -> str:
    """Put an element's marks around its content."""
    picture = picture_addresses.parse(element.attributes.get("src", ""))
    if picture:
        return picture.markdown(element.attributes["alt"])
    if "href" in element.attributes:
        return _link(text, element.attributes["href"])
    if element.tag == "code":
        ticks = _more_backticks_than(text)
        return f"{ticks} {text} {ticks}" if "`" in text else f"`{text}`"
    if element.tag in ("table", "thead", "tr"):
        return _table_part(element.tag, text)
    return _enclosed(element, text.strip("\n"))


def _enclosed(element: Element, block: str) -> str:
    match element.tag:
        case "pre":
            fence = f"``{_more_backticks_than(block)}"
            return f"\n{fence}\n{block}\n{fence}\n"
        case "li":
            return element.marker + indent(block, " " * len(element.marker)).lstrip()
        case "blockquote":
            return f"{as_quotation(block)}\n"
        case _:
            return _FORMATS.get(element.tag, _BLOCK_FORMAT).format(block)


def _table_part(tag: str, text: str) -> str:
    match tag:
        case "tr":
            return "\n|" + text.replace("\n", "")
        case "thead":
            rule = " --- |" * text.count(" |")
            return f"{text}\n|{rule}\n"
        case _:
            return "".join(f"{row}\n" for row in text.split("\n") if row)  # An empty line would end the table.


def _link(label: str, target: str) -> str:
    is_bare_url = links.target(label) == target
    is_picture = label.startswith("![") and label.endswith(f"]({target})")
    if is_bare_url or is_picture:  # These become links by themselves.
        return label
    encoded = target.replace("(", "%28").replace(")", "%29")
    return f"[{label}]({encoded})"


def _more_backticks_than(code: str) -> str:
    longest_run: str = max(re.findall("`+", code), key=len, default="")
    return f"{longest_run}`"
