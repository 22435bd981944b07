"""Tests how the command line reads the service key from a real Valkey."""

from pathlib import Path
from unittest.mock import Mock

import pytest
from board_cli.errors import CliError
from board_cli.running.clients.valkey import service_key
from peers.valkey import valkey


def test_only_an_outage_means_that_there_is_no_key(tmp_path: Path) -> None:
    with valkey(tmp_path) as server, server.client() as client:
        layout = Mock(service_env=lambda service: {"VALKEY_URL": server.url})
        assert service_key(layout) == client.getdel("servicekit:service-key")
        client.rpush("servicekit:service-key", "")
        with pytest.raises(CliError, match="WRONGTYPE"):
            service_key(layout)
        server.kill()
        assert service_key(layout) is None
