"""Lists the routes of a board's services. Unlike an OpenAPI document, this includes pages and internal routes."""

import json
import subprocess

from board_cli.deployment.layout import Layout
from board_cli.services import SERVICES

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
