"""What tests of the gateway's cache share: how to bypass it, how to tell a hit, and what a hit must have (ADR 0203)."""

from collections.abc import Mapping
from typing import Any

BYPASS = {"Cache-Control": "no-cache"}
# How long an entry may miss a change that the feed of changes does not have.
ENTRY_SECONDS = 1.0
# The feed has no view counts, names, pictures or lag figures. A text's HTML has the names of the people whom it mentions.
FIELDS_NOT_IN_FEED = {
    *("view_count", "behind_seconds", "may_be_stale"),
    *("writer_name", "writer_is_staff", "name", "board", "boards", "content_html"),
    *("writer_picture", "picture"),
}


def is_hit(headers: Mapping[str, str]) -> bool:
    return headers.get("Cache-Status") == "board; hit"


def part_in_feed(value: Any) -> Any:
    """Return a JSON value without the fields that may be ENTRY_SECONDS old."""
    if isinstance(value, dict):
        return {name: part_in_feed(item) for name, item in value.items() if name not in FIELDS_NOT_IN_FEED}
    if isinstance(value, list):
        return [part_in_feed(item) for item in value]
    return value


def check_headers(headers: Mapping[str, str], where: str) -> None:
    """The gateway's own directives must reach no client, and no outside cache may store a response."""
    internal = [name for name in headers if name.lower().startswith("gateway-cache")]
    assert not internal, f"{where} has the headers {internal}"
    directives = {directive.strip() for directive in headers.get("Cache-Control", "").split(",")}
    assert directives & {"private", "no-store"}, f"{where} has only the cache directives {directives}"
