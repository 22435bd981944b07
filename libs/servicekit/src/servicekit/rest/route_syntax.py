"""The syntax of `routes` in `[tool.board]`: the paths at which the board's own address serves a service (ADR 0159).

A route begins with /v1/, or with /SERVICE/v1/, in which case the service gets the path without its name. The segment `{id}`, or
one like `{article_id}`, stands for a number. Any other word in braces, such as `{tag}`, stands for any one segment.
The command line checks routes with this module too, so it imports only the standard library.
"""

import re

PLACEHOLDERS = {"{id}": "[0-9]+", "{name}": "[^/]+"}
PLACEHOLDER = re.compile(r"\{\w+\}", re.ASCII)
LITERAL = re.compile(r"[\w-][\w.-]*", re.ASCII)


def is_valid(route: object, service: str) -> bool:
    """Return whether the service with this name may declare the route."""
    if not isinstance(route, str) or not route.startswith(("/v1/", f"/{service}/v1/")):
        return False
    segments = route.removeprefix("/").removesuffix("/").split("/")
    return all(PLACEHOLDER.fullmatch(segment) or LITERAL.fullmatch(segment) for segment in segments)


def expression(route: str) -> str:
    """Return the regular expression for a route, or for a part of it. Python and Caddy read it alike."""
    return "/".join(map(_segment_expression, route.split("/")))


def _segment_expression(segment: str) -> str:
    if not PLACEHOLDER.fullmatch(segment):
        return re.escape(segment).replace(r"\-", "-")  # A hyphen needs no escape outside brackets.
    is_number = segment == "{id}" or segment.endswith("_id}")
    return PLACEHOLDERS["{id}" if is_number else "{name}"]


def overlap(first: str, second: str) -> bool:
    """Return whether some path matches both routes."""
    if first.count("/") != second.count("/"):
        return False
    return all(map(_segments_overlap, first.split("/"), second.split("/")))


def _segments_overlap(first: str, second: str) -> bool:
    if first == second:
        return True
    if PLACEHOLDER.fullmatch(first):
        return bool(PLACEHOLDER.fullmatch(second) or re.fullmatch(expression(first), second))
    if PLACEHOLDER.fullmatch(second):
        return _segments_overlap(second, first)
    return False
