"""Writes the part of docs/Caddyfile that follows from the services' public routes."""

import re
import textwrap
from collections.abc import Sequence

from servicekit.rest import route_syntax

from board_cli.deployment.ports import HOST, PORT_BASE
from board_cli.services import ROOT, Service

FILE = ROOT / "docs/Caddyfile"
WEB = "web"
BEGIN = "\t\t# From here, `./board compose` writes the `routes` of each service's pyproject.toml. No others are published.\n"
END = "\t\t# The end of what `./board compose` writes.\n"
GENERATED = re.compile(f"{re.escape(BEGIN)}.*{re.escape(END)}", re.DOTALL)
# Each view decides whether it is cached, so no list of cached routes is needed.
CACHEABLE = """\
# Web's gateway caches reads. Writes, and reads that bypass the cache, go straight to their service, and work while web is down.
@cacheable {
\tmethod GET
\theader !Cache-Control
}
"""
# The suffix keeps a service's matcher apart from the file's other matchers, whatever the service is called.
# Unlike `handle`, `route` keeps the order of its directives, so web gets the path with the service's prefix.
SERVICE = """\
@{name}-routes path_regexp {expression}
route @{name}-routes {{
\treverse_proxy @cacheable {host}:{web_port} {{
\t\timport connections
\t\timport api
\t}}
\turi path_regexp ^/{name}/v1/ /v1/
\treverse_proxy {host}:{port} {{
\t\timport connections
\t\timport api
\t}}
}}
"""
# Web gets all that is not internal: the pages, and its own routes.
INTERNAL = """\
@internal {{
\tpath /v1/* {prefixes} /livez /readyz
\tnot path_regexp {expression}
}}
"""


def renewed(text: str, services: Sequence[Service]) -> str:
    """Return the text with these services' routes. A file without the two comments is the operator's own, and stays."""
    published = [service for service in services if service.routes and service.name != WEB]
    blocks = [CACHEABLE, *(_block_of(service) for service in published)]
    prefixes = " ".join(f"/{service.name}/v1/*" for service in published)
    web_routes = [route for service in services if service.name == WEB for route in service.routes]
    blocks.append(INTERNAL.format(prefixes=prefixes, expression=_expression(web_routes)))
    generated = BEGIN + textwrap.indent("".join(blocks), "\t\t") + END
    return GENERATED.sub(lambda _: generated, text)


def _block_of(service: Service) -> str:
    expression = _expression(service.routes)
    return SERVICE.format(name=service.name, expression=expression, host=HOST, port=PORT_BASE + service.port, web_port=PORT_BASE)


def _expression(declared: Sequence[str]) -> str:
    """Return the expression with one route on each line, in sorted order, so that Git can merge the routes of two branches.

    Each line break and its indentation is an alternative of its own. It matches no path, because a path begins with a slash.
    """
    lines = [f"|{route_syntax.expression(route)}|\n" for route in sorted(declared)]
    return "`^(\n" + "".join(lines) + ")$`"
