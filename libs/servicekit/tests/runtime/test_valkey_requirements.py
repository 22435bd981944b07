"""Tests `manage.py check_valkey`, which checks that an operator's own Valkey suits the services, against real servers."""

from collections.abc import Iterator
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from peers.valkey import ValkeyServer, valkey
from servicekit.runtime import valkey_requirements
from tinykraft.testing.ports import free_ports

pytestmark = pytest.mark.ci


@pytest.fixture
def external(tmp_path: Path, settings: Any) -> Iterator[ValkeyServer]:
    with valkey(tmp_path, {"maxmemory": "100mb"}) as server:
        settings.VALKEY_URL = server.url
        yield server


def check() -> str:
    call_command("check_valkey", stdout=(output := StringIO()))
    return output.getvalue()


def send(server: ValkeyServer, command: str) -> None:
    with server.client() as client:
        client.execute_command(*command.split())


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ("CONFIG SET maxmemory-policy allkeys-lru", "allkeys-lru.*set it to noeviction"),
        ("CONFIG SET maxmemory-policy volatile-lru", "volatile-lru.*set it to noeviction"),
        ("ACL SETUSER default -info", "refuses INFO"),
        ("ACL SETUSER default -@scripting", "allow EVAL"),
        ("ACL SETUSER default resetchannels -xadd", "refuses SUBSCRIBE, PUBLISH, XADD"),
    ],
)
def test_unsafe_setting_or_missing_permission_is_reported_with_its_fix(external: ValkeyServer, change: str, message: str) -> None:
    send(external, change)
    with pytest.raises(CommandError, match=message):
        check()


def test_a_managed_server_without_config_passes_with_warnings(external: ValkeyServer) -> None:
    assert check() == "Valkey has what the board needs\n"
    send(external, "CONFIG SET maxmemory 0 appendonly no")
    send(external, "ACL SETUSER default -@dangerous +info")
    output = check()
    assert all(words in output for words in ("no maxmemory", "no append-only file", "refuses BGSAVE and BGREWRITEAOF"))


def test_a_replica_and_a_server_that_is_down_are_refused(external: ValkeyServer) -> None:
    send(external, f"REPLICAOF 127.0.0.1 {free_ports(1)[0]}")
    with pytest.raises(CommandError, match="names a replica"):
        check()
    external.kill()
    with pytest.raises(CommandError, match="cannot be reached"):
        check()
    assert valkey_requirements.wrong_settings(external.url) == [], "a service must be able to start while Valkey is down"


def test_a_service_does_not_start_on_a_cluster(tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("service.management.commands.web.use_pools", "rest.wsgi.use_pools", "rest.identity.public_key"):
        monkeypatch.setattr(f"servicekit.{name}", lambda: None)
    with valkey(tmp_path, {"cluster-enabled": "yes", "cluster-port": str(free_ports(1)[0])}) as server:
        settings.VALKEY_URL = server.url
        with pytest.raises(CommandError, match="cluster mode"):
            call_command("web", "--port", str(server.port))


def test_redis_6_is_too_old() -> None:
    assert "Redis 7 or newer" in valkey_requirements._wrong_settings({"redis_version": "6.2.14"})[0]
