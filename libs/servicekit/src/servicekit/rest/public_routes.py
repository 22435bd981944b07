"""Reads the public routes of services, from `routes` in each one's `[tool.board]`. `board_cli.routes` describes their syntax."""

import re
import sys
import tomllib
from functools import cache
from importlib import import_module
from pathlib import Path

from django.conf import settings

PLACEHOLDERS = {"{id}": "[0-9]+", "{name}": "[^/]+"}


def manifests(package: Path) -> dict[str, Path]:
    """Return by name each service's pyproject.toml in a checkout, or else the copy that its wheel has installed (pdm_build.py).

    `package` is the directory of any service's package.
    """
    project = package.parent.parent
    if package.parent.name == "src" and (project / "pyproject.toml").is_file():
        return {path.parent.name: path for path in project.parent.glob("*/pyproject.toml")}
    installed: dict[str, Path] = {}
    for directory in sys.path:
        for path in Path(directory).glob("board_services/*/service.toml"):
            installed.setdefault(path.parent.name, path)
    return installed


def declared_in(manifest: Path) -> list[str]:
    table = tomllib.loads(manifest.read_text("utf-8")).get("tool", {}).get("board", {})
    return list(table.get("routes", []))


def expression(route: str) -> str:
    """Return the regular expression for the paths of a declared route."""
    return "/".join(PLACEHOLDERS.get(segment, re.escape(segment)) for segment in route.split("/"))


def is_public(own_path: str) -> bool:
    """Return whether the running service publishes this path of its own port."""
    return any(pattern.fullmatch(own_path) for pattern in _own_patterns())


@cache
def _own_patterns() -> list[re.Pattern[str]]:
    name = settings.SERVICE.replace("_", "-")
    package = Path(import_module(settings.SERVICE).__path__[0]).resolve()
    manifest = manifests(package).get(name)
    if manifest is None:
        return []
    own_routes = [route[route.index("/v1/") :] for route in declared_in(manifest)]  # Without a leading /NAME.
    return [re.compile(expression(route)) for route in own_routes]
