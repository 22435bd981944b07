"""Reads the public routes of services, from `routes` in each one's `[tool.board]`. `route_syntax` describes their syntax."""

import re
import sys
import tomllib
from functools import cache
from pathlib import Path

from django.conf import settings

from servicekit.rest import route_syntax


def manifests() -> dict[str, Path]:
    """Return each service's pyproject.toml in a checkout, or else the copy that its wheel has installed (pdm_build.py)."""
    by_name: dict[str, Path] = {}
    for entry in map(Path, sys.path):
        if entry.match("services/*/src"):
            paths = entry.parent.parent.glob("*/pyproject.toml")
        else:
            paths = entry.glob("board_services/*/service.toml")
        for path in paths:
            by_name.setdefault(path.parent.name, path)  # The first on `sys.path` counts, as for a module.
    return by_name


def declared_in(manifest: Path) -> list[str]:
    table = tomllib.loads(manifest.read_text("utf-8")).get("tool", {}).get("board", {})
    return list(table.get("routes", []))


def is_public(own_path: str) -> bool:
    """Return whether the running service publishes this path of its own port."""
    return any(pattern.fullmatch(own_path) for pattern in _own_patterns())


def suggest(path: str) -> str | None:
    """Return the public route that differs from the path only in its last segment, or None unless there is exactly one."""
    parent = path.rpartition("/")[0]
    siblings = [route for route in _all_routes() if re.fullmatch(route_syntax.expression(route.rpartition("/")[0]), parent)]
    if len(siblings) != 1 or re.fullmatch(route_syntax.expression(siblings[0]), path):
        return None
    return siblings[0]


@cache
def _all_routes() -> list[str]:
    return [route for manifest in manifests().values() for route in declared_in(manifest)]


@cache
def _own_patterns() -> list[re.Pattern[str]]:
    name = settings.SERVICE.replace("_", "-")
    manifest = manifests().get(name)
    if manifest is None:
        return []
    own_routes = [route[route.index("/v1/") :] for route in declared_in(manifest)]  # Without a leading /NAME.
    return [re.compile(route_syntax.expression(route)) for route in own_routes]
