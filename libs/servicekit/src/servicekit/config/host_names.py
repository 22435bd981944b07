"""Decides which names a service accepts in the Host header.

Another site can point its own name at this machine (DNS rebinding). If the service accepted that name, the site's pages could use
the board through a visitor's browser.
"""

import os

from servicekit.runtime import environment

PUBLISHED_VARIABLE = "BOARD_COMPOSE_ADDRESS"  # The host address on which Docker Compose publishes the pages.
_EVERY_ADDRESS = ("0.0.0.0", "[::]", "::")
# Django has no pattern for addresses, but ".7" matches whatever ends so. A browser takes such a host only for an IPv4 address.
_IPV4_PATTERNS = [f".{last_byte}" for last_byte in range(256)]


def allowed() -> list[str]:
    """Return the names in the variable ALLOWED_HOSTS. Under Compose, they add to those that the containers are served under."""
    published = os.environ.get(PUBLISHED_VARIABLE)
    if not published:
        return _configured("127.0.0.1,localhost,[::1],testserver")
    hosts = [*local(), *_configured("localhost"), "host.docker.internal"]
    if published in _EVERY_ADDRESS:  # A container cannot see which addresses its machine has.
        hosts += _IPV4_PATTERNS
    return hosts


def local() -> list[str]:
    """Return this machine's names, and those by which the services call each other."""
    hosts = ["127.0.0.1", ".localhost", "[::1]", "testserver"]
    if published := os.environ.get(PUBLISHED_VARIABLE):
        hosts.append(f"[{published.strip('[]')}]" if ":" in published else published)
    for name, value in os.environ.items():
        container = name.removesuffix("_URL").lower().replace("_", "-")
        if value.startswith(f"http://{container}:"):  # For example, READ_VIEW_URL=http://read-view:8000.
            hosts.append(container)
    return hosts


def _configured(default: str) -> list[str]:
    return [host.strip() for host in environment.text("ALLOWED_HOSTS", default).split(",")]
