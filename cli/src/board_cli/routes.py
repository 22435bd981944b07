"""The syntax of `routes` in `[tool.board]`: the paths at which the board's own address serves a service (ADR 0159).

A route begins with /v1/, or with /SERVICE/v1/, in which case the service gets the path without its name. The segment `{id}`
stands for a number, and `{name}` for any one segment. `board_web.gateway.routes` reads the same declarations.
"""

import re

PLACEHOLDERS = {"{id}": "[0-9]+", "{name}": "[^/]+"}
LITERAL = re.compile(r"[\w-][\w.-]*", re.ASCII)


def is_valid(route: object, service: str) -> bool:
    """Return whether the service with this name may declare the route."""
    if not isinstance(route, str) or not route.startswith(("/v1/", f"/{service}/v1/")):
        return False
    segments = route.removeprefix("/").removesuffix("/").split("/")
    return all(segment in PLACEHOLDERS or LITERAL.fullmatch(segment) for segment in segments)


def expression(route: str) -> str:
    """Return the regular expression for a valid route, or for a part of it. Python and Caddy read it alike."""
    return "/".join(PLACEHOLDERS.get(segment, segment.replace(".", r"\.")) for segment in route.split("/"))


def overlap(first: str, second: str) -> bool:
    """Return whether some path matches both routes."""
    if first.count("/") != second.count("/"):
        return False
    return all(map(_segments_overlap, first.split("/"), second.split("/")))


def _segments_overlap(first: str, second: str) -> bool:
    if first in PLACEHOLDERS:
        return second in PLACEHOLDERS or re.fullmatch(PLACEHOLDERS[first], second) is not None
    if second in PLACEHOLDERS:
        return _segments_overlap(second, first)
    return first == second
