"""Writes the Markdown that quotes a part of a user's text. It starts from the rendered HTML, so no cut leaves markup open."""

import re
from collections.abc import Callable
from html.parser import HTMLParser
from textwrap import indent

from board_rules.excerpts import ELLIPSIS, cut

from board_web.markup import links, picture_addresses
from board_web.markup.markdown import render

Escape = Callable[[str], str]
_ALL = range(2**31)
_PUNCTUATION = re.compile(r"([][`*_~<|!])|[!-/:-@\\^{}]|(?<=\\)|(?<=[-;/&=])\Z")  # Or the place after one that affects the next.
_BLANK = re.compile(r"(?m)^[> ]*$|\s")
_FORMATS = {"strong": "**{}**", "em": "*{}*", "s": "~~{}~~", "hr": "***\n", "th": " {} |", "td": " {} |", "span": "{}"}
_ESCAPES: tuple[Escape, ...] = (  # From the most readable to the safest.
    lambda text: text,
    lambda text: re.sub(r"(?m)[][`*_~<|]|!\Z|^[-+#>]|(?<=\d)[.)](?= )", r"\\\g<0>", text),
    # Near paths and emoticons a backslash is no escape (see `board_rules.masks`). An invisible word joiner breaks those patterns.
    lambda text: _PUNCTUATION.sub(lambda mark: ("\u2060\\" if mark[1] else "\u2060") + mark[0], text),
)


def quotation(text: str, *, author: str, address: str, limit: int, selection: range | None = None) -> str:
    """Quote about `limit` characters of the `selection`, or else of the author's own words, under a link to `address`."""

    def write(escape: Escape) -> str:
        writer = _Writer(escape, selection or _ALL, limit, skips_quotations=not selection)
        if not (body := writer.rewrite(text)) or not writer.has_own_words:  # Others' words do not get the author's name.
            return _Writer(escape, selection or _ALL, limit).rewrite(text)
        gap = "\n\n" if re.match(r"\d+[.)] ", body) else "\n"  # Most numbers cannot begin a list directly below a line.
        prefix = ">  " if re.search(r"(?m)^(\S ?)?<(?!\S)", body) else "> "  # "> i < n" would be masked as an emoticon.
        return indent(f"[{escape(author)}]({address}){gap}{body}", prefix, bool)

    # Fewer escapes suffice if the result renders as the same text, which is compared in its safest spelling.
    *drafts, safest = (f"{write(escape)}\n\n".lstrip() for escape in _ESCAPES)
    meaning = _BLANK.sub("", safest)
    return next((draft for draft in drafts if _BLANK.sub("", _Writer(_ESCAPES[-1]).rewrite(draft)) == meaning), safest)


class _Writer(HTMLParser):
    """Rewrites one text. Like forms.js, `selection` counts the characters above U+0020, and one for each picture or rule."""

    def __init__(self, escape: Escape, selection: range = _ALL, room: int = _ALL.stop, *, skips_quotations: bool = False) -> None:
        super().__init__()
        self._escape, self._start, self._stop, self._room = escape, selection.start, selection.stop, room
        self._skips_quotations, self.has_own_words, self._position = skips_quotations, False, 0
        # For each open element: its tag, its attributes, the position at which it began, and its content so far.
        self._open: list[tuple[str, dict[str, str], int, list[str]]] = [("", {}, 0, [])]

    def rewrite(self, text: str) -> str:
        self.feed(render(text, top_heading=2))
        return "".join(self._open[0][-1]).strip()

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self._open.append((tag, {name: value or "" for name, value in attrs}, self._position, []))
        if tag in ("img", "hr", "br"):
            self.handle_data("" if tag == "br" else "x")
            self.handle_endtag(tag)

    def handle_data(self, data: str) -> None:
        tags, text = {tag for tag, *_ in self._open}, ""
        for character in data:
            before, self._position = self._position, self._position + (character > " ")
            if (self._start < self._position and before < self._stop) or "thead" in tags:  # A row means little without it.
                text += character
        if self._skips_quotations and "blockquote" in tags:
            return
        if text.strip() and "thead" not in tags:
            if len(text) > self._room:
                text, self._stop = cut(text, self._room), self._position
            self._room = max(0, self._room - len(text))
        self.has_own_words |= bool(text.strip()) and "blockquote" not in tags
        self._open[-1][-1].append(text if "code" in tags else self._escape(text))

    def handle_endtag(self, tag: str) -> None:
        tag, attributes, began, content = self._open.pop()
        parent_tag, parent, _, siblings = self._open[-1]
        text, is_selected = "".join(content), self._start < self._position and began < self._stop
        if tag == "li" and parent_tag == "ol":  # An item keeps its number when earlier ones are left out.
            number = int(attributes.get("value", parent.get("start", "1")))
            parent["start"], attributes["marker"] = str(number + 1), f"{number}{')' if 'class' in parent else '.'} "
        if tag == "blockquote" and self._skips_quotations and self.has_own_words:
            text = ELLIPSIS  # Otherwise the answers to two quotations would read as one.
        if tag == "code" and parent_tag != "pre" and any(outer == "table" for outer, *_ in self._open):
            text = text.replace("|", "\\|")
        if (is_selected and text.strip()) or tag in ("th", "td", "thead") or parent_tag == "thead":
            siblings.append(text if parent_tag == "pre" else _markdown(tag, attributes, text))


def _markdown(tag: str, attributes: dict[str, str], text: str) -> str:
    """Put an element's marks around its content. In the HTML a line break follows each block, so one more makes an empty line."""
    ticks, href, marker = max(re.findall("`+", text), default="") + "`", attributes.get("href"), attributes.get("marker", "- ")
    block = text.strip("\n")
    if picture := picture_addresses.parse(attributes.get("src", "")):
        return picture.markdown(attributes["alt"])
    if href is not None:  # URLs and pictures become links by themselves.
        is_automatic = links.target(text) == href or (text.startswith("![") and text.endswith(f"]({href})"))
        return text if is_automatic else f"[{text}]({href.replace('(', '%28').replace(')', '%29')})"
    forms = {
        "code": f"{ticks} {text} {ticks}" if "`" in text else f"`{text}`",
        "pre": f"\n``{ticks}\n{block}\n``{ticks}\n",
        "li": marker + indent(block, " " * len(marker)).lstrip(),
        "blockquote": indent(block, "> ", bool) + "\n",
        "tr": "\n|" + text.replace("\n", ""),
        "thead": f"{text}\n|{' --- |' * text.count(' |')}\n",
        "table": re.sub("\n+", "\n", f"{block}\n"),
    }
    return forms.get(tag) or _FORMATS.get(tag, "# {}\n" if tag[1:].isdigit() else "{}\n").format(block)
