"""The public routes of the services, from `routes` in each service's `[tool.board]`.

`servicekit.rest.route_syntax` describes their syntax, and the command line checks it before a board starts.
"""

import functools
import os
import re
from dataclasses import dataclass

from django.conf import settings
from servicekit.rest import public_routes, route_syntax
from servicekit.runtime import environment

WEB = "web"
OPENAPI_PARAMETER = re.compile(r"\{\w+\}")


@dataclass(frozen=True)
class Service:
    """A service that has public routes."""

    name: str
    url: str  # Where web reaches it.
    routes: tuple[str, ...]

    def publishes(self, public_path: str) -> bool:
        """Return whether this percent-decoded path of the board's address is one of the service's routes."""
        if not {".", ".."}.isdisjoint(public_path.split("/")):
            return False
        return self._pattern.fullmatch(public_path) is not None

    def own_path(self, public_path: str) -> str:
        """Return the path at the service's own port for a path that it publishes."""
        if public_path.startswith(f"/{self.name}/v1/"):
            return public_path.removeprefix(f"/{self.name}")
        return public_path

    def public_path(self, own_path: str) -> str | None:
        """Return where the board's address serves this path of the service, or None if the path is internal.

        The path may be a template of OpenAPI, such as /v1/articles/{article_id}.
        """
        for candidate in (own_path, f"/{self.name}{own_path}"):
            if self.publishes(OPENAPI_PARAMETER.sub("1", candidate)):
                return candidate
        return None

    @functools.cached_property
    def _pattern(self) -> re.Pattern[str]:
        return re.compile("|".join(route_syntax.expression(route) for route in self.routes))


@functools.cache
def services() -> dict[str, Service]:
    """Return, by name, the services that declare public routes and whose address is known. Web is one of them."""
    found = {}
    for name, manifest in sorted(public_routes.manifests().items()):
        declared = public_routes.declared_in(manifest)
        if not declared:
            continue
        if url := _url(name):
            found[name] = Service(name, url, tuple(declared))
    return found


def services_on() -> dict[str, Service]:
    """Like `services`, without those that the operator has turned off."""
    return {name: service for name, service in services().items() if name not in settings.SERVICES_OFF}


def _url(name: str) -> str:
    """Return the service's address, or an empty string if this deployment does not run it."""
    if name == WEB:
        return str(settings.LOCAL_URL)
    variable = f"{name.upper().replace('-', '_')}_URL"
    if os.environ.get(variable):
        return environment.url(variable, ("http", "https"))
    default = str(getattr(settings, variable, ""))
    return default if default.startswith("http") else ""
