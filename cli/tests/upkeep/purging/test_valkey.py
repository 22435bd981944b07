"""Tests of the purge's Valkey step against real servers: deleted text leaves every file, or the error names the server.

A deleted key stays in Valkey's snapshot (RDB) and append-only file until `step.rewrite` has them rewritten, on the primary and on
every replica.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from board_cli.errors import CliError
from board_cli.running.clients.valkey import server_urls
from board_cli.terminal import Terminal
from board_cli.upkeep.purging import valkey as step
from peers.valkey import ValkeyServer, replicate, sentinel, valkey
from waiting import wait_until

pytestmark = pytest.mark.ci
TEXT = "010-5555-0123"
Start = Callable[..., ValkeyServer]


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Start]:
    """Return a function that starts a server in a directory of that name. Compression is off, so that files show TEXT."""

    def start(name: str, **settings: str) -> ValkeyServer:
        (tmp_path / name).mkdir()
        return servers.enter_context(valkey(tmp_path / name, {"rdbcompression": "no", **settings}))

    monkeypatch.setattr("board_cli.upkeep.purging.waiting.POLL_SECONDS", 0.02)
    with ExitStack() as servers:
        yield start


def send(server: ValkeyServer, *commands: str) -> None:
    with server.client() as client:
        for command in commands:
            client.execute_command(*command.split())


def with_replica(start: Start) -> tuple[ValkeyServer, ValkeyServer]:
    """Start a primary and a replica whose first snapshot contains TEXT."""
    primary, replica = start("primary"), start("replica", appendonly="no")
    send(primary, f"SET post {TEXT}")
    with replica.client() as client:
        replicate(client, primary)
    return primary, replica


def holders(root: Path) -> set[str]:
    """Return the names of the servers that have TEXT in a file."""
    return {path.relative_to(root).parts[0] for path in root.rglob("*") if path.is_file() and TEXT.encode() in path.read_bytes()}


def purge(url: str, root: Path) -> None:
    """Run the step with a Valkey directory that does not exist, so that it can use only the servers' commands."""
    step.rewrite(url, root / "on another machine", Terminal())


@pytest.mark.parametrize("appendonly", ["yes", "no"])
def test_deleted_text_is_removed_from_a_snapshot_of_an_earlier_process(start: Start, tmp_path: Path, appendonly: str) -> None:
    server = start("primary", appendonly=appendonly, save="3600 1")
    send(server, f"SET post {TEXT}", "SAVE")
    server.kill()
    server.start()
    send(server, "DEL post", "ACL SETUSER default -config")  # As on managed servers, CONFIG is forbidden.
    assert holders(tmp_path) == {"primary"}
    purge(server.url, tmp_path)
    assert holders(tmp_path) == set()


def test_deleted_text_is_removed_from_replicas_without_a_sentinel(start: Start, tmp_path: Path) -> None:
    primary, _ = with_replica(start)
    send(primary, "DEL post")
    assert holders(tmp_path) == {"primary", "replica"}
    purge(primary.url, tmp_path)
    assert holders(tmp_path) == set()


def test_server_without_persistence_needs_no_admin_command_and_gets_no_file(start: Start, tmp_path: Path) -> None:
    server = start("primary", appendonly="no")
    purge(server.url, tmp_path)
    send(server, "ACL SETUSER default -@dangerous +info")
    purge(server.url, tmp_path)
    assert [path.name for path in (tmp_path / "primary").iterdir()] == ["valkey.log"]


def test_forbidden_commands_fail_the_purge_and_name_the_remaining_files(start: Start, tmp_path: Path) -> None:
    server = start("primary")
    send(server, "SAVE", "ACL SETUSER default -@dangerous +info")
    with pytest.raises(CliError, match=f"127.0.0.1:{server.port} may still have.*RDB snapshot stays.*append-only file stays"):
        purge(server.url, tmp_path)


@pytest.mark.full
def test_disconnected_or_dead_replica_is_reported(start: Start, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(step, "REPLICA_STALL_SECONDS", 0.1)
    primary, replica = with_replica(start)
    with sentinel(tmp_path, primary, down_after_ms=2000) as port:
        url = f"redis+sentinel://127.0.0.1:{port}/board/0"
        # A replica that may not be promoted keeps a slow machine from causing a failover.
        send(replica, "CONFIG SET masterauth wrong replica-priority 0", "CLIENT KILL TYPE master")
        send(primary, "DEL post")
        with pytest.raises(CliError, match=f"{replica.port} may still have.*not connected to the primary"):
            purge(url, tmp_path)
        replica.kill()
        wait_until(lambda: len(server_urls(url)) == 1, "the Sentinel to notice")
        with pytest.raises(CliError, match=f"{replica.port} may still have.*does not answer"):
            purge(url, tmp_path)
    assert holders(tmp_path) == {"replica"}
