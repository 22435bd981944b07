"""Reads the web service's deployment from the environment: its URL, secret key, reverse proxies and supervisor.

`settings.py` imports this module before any app is loaded, so it must not import models.
"""

import os
import re
import sys
from dataclasses import dataclass
from ipaddress import IPv4Address, ip_address, ip_network
from pathlib import Path

from django.conf import settings
from django.http import HttpRequest
from django.utils.encoding import iri_to_uri
from servicekit.runtime import environment
from tinykraft_cluster.monitor.selection import BadPattern, GroupFilter, compile_pattern

SECRET_KEY_VARIABLE = "DJANGO_SECRET_KEY_FILE"  # noqa: S105 - the name of a variable
PROXY_VARIABLE = "BOARD_PROXY"
REPLAYING_VARIABLE = "BOARD_REPLAYING"
PUBLISHED_VARIABLE = "BOARD_COMPOSE_ADDRESS"  # The host address on which Docker Compose publishes the web port.
CONTROL_VARIABLE = "BOARD_CONTROL_URL"
CONTROL_TOKEN_VARIABLE = "BOARD_CONTROL_TOKEN_FILE"  # noqa: S105 - the name of a variable
EXTRAS_VARIABLE = "BOARD_COMPOSE_EXTRAS"  # The variable in which Docker Compose passes on BOARD_EXTRAS.
ROUTES = Path("/proc/net/route")


@dataclass(frozen=True)
class Control:
    """The HTTP port through which failure drills command the process supervisor. Its token file changes at each start."""

    url: str
    token_file: Path  # Read again for each request.


def absolute(request: HttpRequest | None, path: str) -> str:
    """Return an absolute URL for `path`, for a mail or a command's output.

    With a public URL it never depends on the request, whose Host header can be forged.
    """
    if request is not None and not settings.PUBLIC_URL:
        return request.build_absolute_uri(path)
    return iri_to_uri(f"{settings.PUBLIC_URL or settings.LOCAL_URL}{path}")


def board_command(subcommand: str = "") -> str:
    """Return what the operator types for a subcommand such as `status`, with the board's `--data`; or else only the program."""
    if subcommand:
        return f"{board_command()} {subcommand}{os.environ.get('BOARD_DATA_OPTION', '')}"
    if settings.HELM_RELEASE:
        return f"kubectl exec deploy/{settings.HELM_RELEASE}-commands -- board"
    return "docker compose run --rm board" if settings.COMPOSE_BROKERS else os.environ.get("BOARD_COMMAND") or "./board"


def read_secret_key() -> str:
    """Return the contents of DJANGO_SECRET_KEY_FILE, or an empty string if the file does not exist yet.

    That lets `manage.py keys` run and create it. Django refuses to sign anything with an empty key.
    """
    try:
        return Path(os.environ.get(SECRET_KEY_VARIABLE, "")).read_text(encoding="ascii").strip()
    except (OSError, ValueError):
        return ""


def proxies() -> list[str]:
    """Return the addresses in BOARD_PROXY: the HTTPS proxies whose X-Forwarded headers are trusted."""
    value = os.environ.get(PROXY_VARIABLE, "")
    found = [address.strip() for address in value.split(",") if address.strip()]
    try:
        for address in found:
            ip_network(address)
    except ValueError:
        environment.refuse(PROXY_VARIABLE, value, "addresses or networks such as 10.0.0.0/8, with commas between")
    return found


def replaying_urls() -> dict[str, str]:
    """Return the pairs in BOARD_REPLAYING: the consumer groups that users have added, with the URLs of their services."""
    value = os.environ.get(REPLAYING_VARIABLE, "")
    pairs = [pair.strip().partition("=") for pair in value.split(",") if pair.strip()]
    if not all(group and url.startswith(("http://", "https://")) for group, _, url in pairs):
        environment.refuse(REPLAYING_VARIABLE, value, "pairs such as word-count=http://127.0.0.1:8008, with commas between")
    return {group: url.rstrip("/") for group, _, url in pairs}


def services_off() -> tuple[str, ...]:
    """Return the services that the operator has turned off. Each has a consumer group of the same name."""
    value = os.environ.get(EXTRAS_VARIABLE) or "1"
    if value not in ("0", "1"):
        environment.refuse("BOARD_EXTRAS", value, "0 for the core alone, or 1 for the whole board")
    return ("search", "notification") if value == "0" else ()


def proxies_on_this_machine() -> list[str]:
    """Return the source addresses of a proxy that runs on the board's own machine.

    In a container that is Docker's gateway. Visitors of a port that is published to the network may also come from there, so it
    is trusted only while the port is published on the loopback interface.
    """
    return ["127.0.0.1", "::1", *(_gateways() if is_published_on_loopback() else [])]


def _gateways() -> list[str]:
    """Return the default routes' gateways, which Linux writes in hexadecimal in the machine's byte order."""
    try:
        routes = [line.split() for line in ROUTES.read_text("ascii").splitlines()[1:]]
    except OSError:
        return []
    found = [int(gateway, 16) for _, destination, gateway, *_ in routes if int(destination, 16) == 0]
    return [str(IPv4Address(number.to_bytes(4, sys.byteorder))) for number in found if number]


def is_loopback(host: str) -> bool:
    """Return whether this host of a URL is a loopback address or `localhost`."""
    try:
        return ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host == "localhost"


def is_published_on_loopback() -> bool:
    """Return whether Compose publishes the port on loopback only. A container cannot detect that, so a variable says it."""
    return is_loopback(os.environ.get(PUBLISHED_VARIABLE, ""))


def control() -> Control | None:
    """Return the control port of the drills, or None if there is none, as in Kubernetes."""
    if not os.environ.get(CONTROL_VARIABLE):
        return None
    return Control(environment.url(CONTROL_VARIABLE, ("http",)), Path(environment.text(CONTROL_TOKEN_VARIABLE)))


def group_filter() -> GroupFilter:
    """Return the choice of consumer groups that BOARD_INCLUDE_GROUPS and BOARD_IGNORE_GROUPS make."""
    return GroupFilter(_group_patterns("BOARD_INCLUDE_GROUPS"), _group_patterns("BOARD_IGNORE_GROUPS"))


def _group_patterns(variable: str) -> tuple[re.Pattern[str], ...]:
    text = os.environ.get(variable, "")
    try:
        return (compile_pattern(text),) if text else ()
    except BadPattern as error:
        environment.refuse(variable, text, str(error))
