"""What `@name` looks like: the same for the service that tells a member of it, and for the page that marks it."""

import re

_LATIN = "A-Za-z0-9Ａ-Ｚａ-ｚ０-９"
WORD = f"[{_LATIN}가-힣_＿－-]"
# Behind Latin letters it is part of an e-mail address or a version, behind a backslash it is escaped.
MENTION = re.compile(rf"(?<![{_LATIN}@＠\\])(?<![{_LATIN}][_+%-])[@＠](?P<word>{WORD}++)(?P<host>\.[a-z]{{2}})?")


def is_address(found: re.Match[str]) -> bool:
    """For a match of MENTION: 민지@example.com."""
    return bool(found["host"]) and found["word"].isascii()
