"""Reads BOARD_DEBUG, which turns on Django's debug pages and plain logs, and turns off the caches of templates.

A debug page shows source code and other people's data, so a service refuses this mode unless the board is a learner's own.
"""

import os
from collections.abc import Mapping
from importlib import import_module
from ipaddress import ip_address
from typing import NoReturn

from django.conf import settings

from servicekit.config.host_names import PUBLISHED_VARIABLE
from servicekit.runtime import environment

VARIABLE = "BOARD_DEBUG"
CLUB_OBJECTION = "this is a club's board"
_ON = ("ON", "1", "TRUE", "YES")
_OFF = ("OFF", "0", "FALSE", "NO")


def is_on() -> bool:
    """Return whether the mode is on. The process exits if the value is invalid, or if this board may not have the mode."""
    if environment.choice(VARIABLE, _ON + _OFF, "off") in _OFF:
        return False
    if reason := objection(os.environ):
        refuse(reason)
    return True


def objection(variables: Mapping[str, str]) -> str | None:
    """Return why a service with this environment may not show debug pages, or None if it may."""
    if variables.get("BOARD_MODE", "").strip().lower() == "club":
        return f"{CLUB_OBJECTION} (BOARD_MODE)"
    for name in ("BOARD_PUBLIC_URL", "BOARD_PROXY", "BOARD_IN_KUBERNETES"):
        if variables.get(name, "").strip():
            return f"other machines can reach this board ({name})"
    published = variables.get(PUBLISHED_VARIABLE)
    if published and not _is_loopback(published):
        return f"other machines can reach this board (WEB_ADDRESS={published})"
    return None


def check_server(host: str) -> None:
    """In this mode, exit if a server would listen to other machines, and raise at once if its views cannot be imported."""
    if not is_on():
        return
    if not _is_loopback(os.environ.get(PUBLISHED_VARIABLE) or host):  # Under Compose, the published address decides.
        refuse(f"other machines can reach this server (--host {host})")
    import_module(settings.ROOT_URLCONF)


def is_local_client(address: str) -> bool:
    """Return whether a request from this address comes from this machine. Another server than ours may listen on any address."""
    # Under Compose, requests come from the containers' network, and `objection` has checked the published address.
    return bool(os.environ.get(PUBLISHED_VARIABLE)) or _is_loopback(address.removeprefix("::ffff:"))


def refuse(reason: str) -> NoReturn:
    advice = "Start it without debug mode (--reload), or develop on another board"
    environment.refuse(VARIABLE, "on", f"{reason}, and debug pages show code and private data. {advice}")


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host == "localhost"
