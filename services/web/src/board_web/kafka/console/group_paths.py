"""Puts any consumer group's id into the path of a URL.

Kafka allows every text as an id. Percent-encoding is not enough for all of them: browsers and proxies resolve the segments `.`
and `..` even when they are encoded, and merge slashes. Such an id is written as `~` and its bytes in hexadecimal.
A link passes the id through `to_path` or the template filter `group_path`, and the view through `from_path`.
"""

from contextlib import suppress

_PREFIX = "~"


def to_path(group_id: str) -> str:
    """Return the text that stands for this id in a path. It still has to be percent-encoded."""
    return _PREFIX + group_id.encode(errors="surrogatepass").hex() if _needs_hex(group_id) else group_id


def from_path(text: str) -> str:
    """Return the id that `to_path` turned into this text. Any other text is an id as it is."""
    with suppress(ValueError):
        group_id = bytes.fromhex(text.removeprefix(_PREFIX)).decode(errors="surrogatepass")
        if to_path(group_id) == text:
            return group_id
    return text


def _needs_hex(group_id: str) -> bool:
    has_special_segment = any(segment in ("", ".", "..") for segment in group_id.split("/"))
    return has_special_segment or not group_id.isprintable() or group_id.startswith(_PREFIX)
