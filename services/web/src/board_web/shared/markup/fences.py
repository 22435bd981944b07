"""Closes a code block that its author has left open, so that what a program appends to the text does not become code."""

import re

from board_web.shared.markup import markdown

_FENCES = re.compile("`{3,}"), re.compile("~{3,}")


def closed(text: str) -> str:
    """Return the text, with a closing fence if it needs one. The renderer decides, because not every such run opens a block."""
    for pattern in _FENCES:
        longest = max(pattern.findall(text), key=len, default="")  # A fence closes any block whose own is not longer.
        candidate = f"{text}\n{longest}"
        if longest and _ends_in_code(text) and not _ends_in_code(candidate):
            return candidate
    return text


def _ends_in_code(text: str) -> bool:
    return markdown.render(f"{text}\n\nparagraph", top_heading=2).rstrip().endswith("</pre>")
