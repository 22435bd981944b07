"""Checks for `board verify` that an excerpt (a post's preview in a list) fits its text. Length and punctuation may vary."""

import re

EXCERPT_MIN = 150  # An excerpt that does not end with an ellipsis has the whole text, or at least this many characters of it.
# The start of a Markdown quotation (perhaps in a numbered item) or code fence. An excerpt may leave these out.
_QUOTATION_OR_CODE = re.compile(r"(?:\d{1,3}[.)]\s+)?>|```|~~~")


def agrees(excerpt: str, text: str, *, is_whole: bool = True) -> bool:
    """Return whether the excerpt has the text's first letters and digits. `is_whole` is false for a truncated text."""
    required_start = _QUOTATION_OR_CODE.split(text, maxsplit=1)[0]
    found, expected = (re.sub(r"\W", "", part) for part in (excerpt, required_start))
    may_be_shorter = "…" in excerpt or len(excerpt) >= EXCERPT_MIN
    may_be_longer = required_start != text or not is_whole
    if not excerpt:
        return not re.search(r"\w", text) or text.lstrip().startswith(("```", "~~~"))
    return found == expected or (may_be_shorter and expected.startswith(found)) or (may_be_longer and found.startswith(expected))
