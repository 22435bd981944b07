"""Released names that this package itself does not use. `_aliases` keeps them at their former paths."""

import re

SEQUENCE_MAX = 16  # The most code points in one emoji.


def is_address(found: re.Match[str]) -> bool:
    """Whether a match of `mentions.MENTION` is the domain of an e-mail address, as in 민지@example.com."""
    return bool(found["host"]) and found["word"].isascii()
