"""Turns struck-out, bold and italic HTML into the board's Markdown.

Whether `~~` or `*` counts as a marker depends on its neighbours (`markup.emphasis`), which are unknown while one element is
converted. So `enclose` puts control characters around each fragment of text, and `resolve` replaces them in the finished text.
Bold and italics are dropped where they would not render. Striking out changes the meaning, so it is always kept.
"""

import re

from bs4 import Tag

STRUCK = "\x01"
BOLD = "\x02"
ITALIC = "\x03"
PREFORMATTED = "pre"  # markdownify keeps the line breaks of text within this tag.
_BY_TAG = {"s": STRUCK, "strike": STRUCK, "del": STRUCK, "b": BOLD, "strong": BOLD, "i": ITALIC, "em": ITALIC}
_BY_CSS = {
    STRUCK: re.compile(r"text-decoration(?:-line)?\s*:[^;:]*line-through", re.IGNORECASE),
    BOLD: re.compile(r"(?<!-)font-weight\s*:\s*(?:bold|[6-9]00)", re.IGNORECASE),
    ITALIC: re.compile(r"(?<!-)font-style\s*:\s*italic", re.IGNORECASE),
    PREFORMATTED: re.compile(r"white-space\s*:\s*pre", re.IGNORECASE),
}
_NEIGHBOURS = re.compile(f"(?P<style>[{STRUCK}{BOLD}{ITALIC}])(?P<gap> *)(?P=style)")
_ENCLOSED = re.compile(f"(?P<style>[{STRUCK}{BOLD}{ITALIC}])(?P<text>.*?)(?P=style)")


def striking_selectors(html: str) -> set[str]:
    """Return the `.class` and `#id` selectors that the mail's style sheets strike out."""
    selectors = set()
    for rule in html.split("}")[:-1]:
        before, _, declarations = rule.rpartition("{")
        if _BY_CSS[STRUCK].search(declarations):
            selectors.update(re.findall(r"([.#][\w-]++)\s*+(?:,|$)", before))
    return selectors


def of(element: Tag, striking: set[str]) -> set[str]:
    """Return the styles that an element gives to its content."""
    styles = {style for style, pattern in _BY_CSS.items() if pattern.search(str(element.get("style", "")))}
    if element.name in _BY_TAG:
        styles.add(_BY_TAG[element.name])
    selectors = {f"#{element.get('id', '')}", *(f".{name}" for name in element.get_attribute_list("class"))}
    if selectors & striking:
        styles.add(STRUCK)
    return styles


def enclose(fragment: str, styles: set[str]) -> str:
    """Mark a fragment with the most important of its styles. It must not be empty, or have spaces at its ends."""
    for style in (STRUCK, BOLD, ITALIC):
        if style in styles:
            return f"{style}{fragment}{style}"
    return fragment


def resolve(text: str) -> str:
    return _ENCLOSED.sub(_with_markers, _NEIGHBOURS.sub(r"\g<gap>", text))


def _with_markers(found: re.Match[str]) -> str:
    text = found["text"]
    before = found.string[found.start() - 1 : found.start()] or " "
    after = found.string[found.end() : found.end() + 1] or " "
    begins_word = before.isspace() or before in '(["“'
    if found["style"] == STRUCK:
        # ~~ needs a space before it, and no ASCII punctuation after it. These two characters are all but invisible.
        space = "" if begins_word else "\N{HAIR SPACE}"
        joiner = "" if text[0].isalnum() else "\N{WORD JOINER}"
        return f"{space}~~{joiner}{text}~~"
    ends_word = after.isspace() or after in ')]"”.,;:!?' or "가" <= after <= "힣"  # A Korean particle may follow.
    has_plain_ends = len(text) > 1 and text[0].isalnum() and (text[-1].isalnum() or text[-1] in ".,:!?)")
    if not (begins_word and ends_word and has_plain_ends):
        return text
    marker = "**" if found["style"] == BOLD else "*"
    return f"{marker}{text}{marker}"
