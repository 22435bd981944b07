"""Checks a post's excerpt against its text, for `board verify`. Its length, punctuation and quotations may vary."""

import re

# An excerpt that does not end with an ellipsis has the whole text, or at least this many characters of it.
EXCERPT_MIN = 150
_QUOTATION_OR_CODE = re.compile(r"(?:\d{1,3}[.)]\s+)?>|```|~~~")


def agrees(excerpt: str, text: str, *, is_whole: bool = True) -> bool:
    """Return whether the excerpt has the text's first letters and digits. `is_whole` is false for a truncated text."""
    certain = _QUOTATION_OR_CODE.split(text, maxsplit=1)[0]
    found, expected = (re.sub(r"\W", "", part) for part in (excerpt, certain))
    may_be_shorter = "…" in excerpt or len(excerpt) >= EXCERPT_MIN
    may_be_longer = certain != text or not is_whole
    if not excerpt:
        return not re.search(r"\w", text) or text.lstrip().startswith(("```", "~~~"))
    return found == expected or (may_be_shorter and expected.startswith(found)) or (may_be_longer and found.startswith(expected))
