"""Tests the check for a port in use that Windows and macOS need."""

import errno
import socket

import pytest
from tinykraft_wire.client import port_check


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "0.0.0.0", ""])
def test_a_port_is_in_use_until_its_server_closes(monkeypatch, host) -> None:
    monkeypatch.setattr(port_check, "BIND_DETECTS_OVERLAP", False)
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        with pytest.raises(OSError, match="Address already in use") as raised:
            port_check.check_unused(socket.AF_INET, host, port)
    assert raised.value.errno == errno.EADDRINUSE
    port_check.check_unused(socket.AF_INET, host, port)
