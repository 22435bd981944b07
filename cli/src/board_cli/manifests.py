"""Checks the services' manifests (`[tool.board]`) before a command relies on them, including their public routes."""

import itertools
from collections.abc import Collection

from servicekit.rest import route_syntax

from board_cli.services import BadManifest, Service, declared


def check() -> None:
    """Read the manifests as they are now. Raises BadManifest for the first mistake."""
    check_routes(declared().values())


def check_routes(services: Collection[Service]) -> None:
    """Raises BadManifest if a route has the wrong syntax, or if two services claim one path."""
    for service in services:
        for route in service.routes:
            if not route_syntax.is_valid(route, service.name):
                raise BadManifest(
                    f"{_file(service)}: the route {route!r} is not allowed; begin it with /v1/ or /{service.name}/v1/, and "
                    "make each segment a plain word, {id} for a number, or another word in braces for any text"
                )
    for first, second in itertools.combinations(services, 2):
        for taken, wanted in itertools.product(first.routes, second.routes):
            if route_syntax.overlap(taken, wanted):
                raise BadManifest(
                    f"the route {wanted} of {second.name} overlaps {taken} of {first.name}; "
                    f"in {_file(second)}, write /{second.name}{wanted}"
                )


def _file(service: Service) -> str:
    return f"services/{service.name}/pyproject.toml"
