"""Where this service runs: its address, its secret key, the proxies before it, and the supervisor behind it.

Apart from `accounts`: settings are loaded before apps.
"""

import os
import sys
from dataclasses import dataclass
from ipaddress import IPv4Address, ip_address, ip_network
from pathlib import Path

from django.conf import settings
from django.http import HttpRequest
from django.utils.encoding import iri_to_uri
from servicekit.runtime import environment

SECRET_KEY_VARIABLE = "DJANGO_SECRET_KEY_FILE"  # noqa: S105 - the name of a variable
PROXY_VARIABLE = "BOARD_PROXY"
PUBLISHED_VARIABLE = "BOARD_COMPOSE_ADDRESS"
CONTROL_VARIABLE = "BOARD_CONTROL_URL"
CONTROL_TOKEN_VARIABLE = "BOARD_CONTROL_TOKEN_FILE"  # noqa: S105 - the name of a variable
ROUTES = Path("/proc/net/route")


@dataclass(frozen=True)
class Control:
    """The control port of the supervisor. Its token changes whenever that starts, so the file is read for each request."""

    url: str
    token_file: Path


def absolute(request: HttpRequest | None, path: str) -> str:
    """A link to `path` that works outside of the board's pages: in a mail, or printed by a command.

    On a public board it never depends on the request, whose Host header the sender chooses.
    """
    if request is not None and not settings.PUBLIC_URL:
        return request.build_absolute_uri(path)
    return iri_to_uri(f"{settings.PUBLIC_URL or settings.LOCAL_URL}{path}")


def board_command() -> str:
    """What the operator types in front of one of the board's commands, such as `status`."""
    if settings.HELM_RELEASE:
        return f"kubectl exec deploy/{settings.HELM_RELEASE}-commands -- board"
    return "docker compose run --rm board" if settings.COMPOSE_BROKERS else os.environ.get("BOARD_COMMAND") or "./board"


def read_secret_key() -> str:
    """What is in DJANGO_SECRET_KEY_FILE; empty when there is no such file yet.

    Django refuses to use an empty key, so `manage.py keys` can make the file, and nothing is ever signed without it.
    """
    try:
        return Path(os.environ.get(SECRET_KEY_VARIABLE, "")).read_text(encoding="ascii").strip()
    except (OSError, ValueError):
        return ""


def proxies() -> list[str]:
    """The addresses in BOARD_PROXY: of proxies that speak HTTPS, and whose word about the visitor's address is taken."""
    value = os.environ.get(PROXY_VARIABLE, "")
    found = [one.strip() for one in value.split(",") if one.strip()]
    try:
        for one in found:
            ip_network(one)
    except ValueError:
        environment.refuse(PROXY_VARIABLE, value, "addresses or networks such as 10.0.0.0/8, with commas between")
    return found


def proxies_on_this_machine() -> list[str]:
    """Where connections of a proxy on the board's machine come from.

    In a container that is Docker's gateway. Visitors of a port that is published to the network may come from there as well, so
    it counts only while the port is on the loopback interface.
    """
    return ["127.0.0.1", "::1", *(_gateways() if is_published_on_loopback() else [])]


def _gateways() -> list[str]:
    """Those of the default routes, which Linux writes as hexadecimal numbers in the machine's byte order."""
    try:
        routes = [line.split() for line in ROUTES.read_text("ascii").splitlines()[1:]]
    except OSError:
        return []
    found = [int(gateway, 16) for _, destination, gateway, *_ in routes if int(destination, 16) == 0]
    return [str(IPv4Address(number.to_bytes(4, sys.byteorder))) for number in found if number]


def is_loopback(host: str) -> bool:
    """Whether this name or address, as a URL has it, can only mean the machine that uses it."""
    try:
        return ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host == "localhost"


def is_published_on_loopback() -> bool:
    """Whether Docker Compose publishes this service's port to its own machine alone. A container cannot see that itself."""
    return is_loopback(os.environ.get(PUBLISHED_VARIABLE, ""))


def control() -> Control | None:
    """None where no supervisor takes orders: in containers, and where nobody but an operator may break anything."""
    if not os.environ.get(CONTROL_VARIABLE):
        return None
    return Control(environment.url(CONTROL_VARIABLE, ("http",)), Path(environment.text(CONTROL_TOKEN_VARIABLE)))
