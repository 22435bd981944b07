"""Where this service runs: its secret key, the proxies before it, and the supervisor behind it.

Apart from `accounts`: settings are loaded before apps.
"""

import os
from dataclasses import dataclass
from ipaddress import ip_address, ip_network
from pathlib import Path

from servicekit import environment

SECRET_KEY_VARIABLE = "DJANGO_SECRET_KEY_FILE"  # noqa: S105 - the name of a variable
PROXY_VARIABLE = "BOARD_PROXY"
PUBLISHED_VARIABLE = "BOARD_COMPOSE_ADDRESS"
CONTROL_VARIABLE = "BOARD_CONTROL_URL"
CONTROL_TOKEN_VARIABLE = "BOARD_CONTROL_TOKEN_FILE"  # noqa: S105 - the name of a variable


@dataclass(frozen=True)
class Control:
    """The control port of the supervisor. Its token changes whenever that starts, so the file is read for each request."""

    url: str
    token_file: Path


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
