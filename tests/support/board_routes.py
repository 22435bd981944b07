"""Lists the routes of a board's services. Unlike an OpenAPI document, this includes pages and internal routes."""

import json
import re
import subprocess

from board_cli.deployment.layout import Layout
from board_cli.services import SERVICES
from servicekit.rest.route_syntax import expression

LIST_ROUTES = """
import json
from board_rules.reading.routes import rule_of
from django.urls import URLResolver, get_resolver

def walk(resolver, prefix):
    for one in resolver.url_patterns:
        route = prefix + str(one.pattern)
        yield from walk(one, route) if isinstance(one, URLResolver) else [(route, rule_of(one.callback) is not None)]

print(json.dumps(dict(walk(get_resolver(), "/"))))
"""


def list_routes(layout: Layout) -> dict[tuple[str, str], bool]:
    """Return whether each route has a reading rule, by its service and its pattern."""
    found = {}
    for name, service in SERVICES.items():
        command = layout.manage("shell", "--no-imports", "-c", LIST_ROUTES)
        listed = subprocess.check_output(command, cwd=service.directory, env=layout.service_env(service))
        found |= {(name, route): has_rule for route, has_rule in json.loads(listed).items()}
    return found


def public_path(service: str, path: str) -> str | None:
    """Return where the board's address serves this path of the service, or None if it is internal. A query is kept."""
    for candidate in (path, f"/{service}{path}"):
        if any(re.fullmatch(expression(route), candidate.partition("?")[0]) for route in SERVICES[service].routes):
            return candidate
    return None


def urls_of(addresses: dict[str, str], service: str, path: str) -> dict[str, str]:
    """Return the path's URL at the service's own port, and under the key "forwarded SERVICE" that through web, if any."""
    urls = {service: addresses[service] + path}
    forwarded = public_path(service, path)
    if service != "web" and forwarded is not None:
        urls[f"forwarded {service}"] = addresses["web"] + forwarded
    return urls
