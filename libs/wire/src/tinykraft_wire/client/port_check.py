"""Detects a port in use where `bind` does not.

Windows and macOS let one program listen on 127.0.0.1 while another has the same port on all addresses. The first then gets all
local connections. SO_EXCLUSIVEADDRUSE does not detect that (Microsoft's "Using SO_REUSEADDR and SO_EXCLUSIVEADDRUSE").
"""

import errno
import socket
import sys

from tinykraft_wire.client.connecting import fail_fast_on_loopback

BIND_DETECTS_OVERLAP = sys.platform == "linux"
PROBE_SECONDS = 0.5
LOOPBACK_OF_WILDCARD = {"0.0.0.0": "127.0.0.1", "::": "::1"}


def check_unused(family: socket.AddressFamily, host: str, port: int) -> None:
    """Raise OSError with EADDRINUSE if a server accepts connections at the address that the caller is about to bind."""
    if BIND_DETECTS_OVERLAP or port == 0:
        return
    with socket.socket(family) as probe:
        probe.bind((host, 0))  # This resolves a name, and raises OSError for an address of another machine.
        own_address, own_port, *scope = probe.getsockname()
        if own_port == port:  # The probe would connect to itself.
            return
        address = LOOPBACK_OF_WILDCARD.get(own_address, own_address)
        probe.settimeout(PROBE_SECONDS)
        fail_fast_on_loopback(probe, address)
        if probe.connect_ex((address, port, *scope)) == 0:
            raise OSError(errno.EADDRINUSE, "Address already in use")
