"""Makes Valkey's primary and replicas rewrite their AOF and RDB files, which keep deleted values. It is a step of the purge."""

import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from redis import Redis, RedisError, ResponseError
from servicekit.runtime.valkey_errors import is_outage

from board_cli.errors import CliError
from board_cli.running.clients.valkey import connect, server_urls, with_address
from board_cli.terminal import Terminal
from board_cli.upkeep.purging.waiting import Left, wait_for

TIMEOUT_SECONDS = 10.0
REWRITE_SECONDS = 600.0
REPLICA_STALL_SECONDS = 60.0
TITLE = "rewriting Valkey's files"


def rewrite(url: str, directory: Path, terminal: Terminal, password_file: str = "") -> None:
    """Make every server replace its files, and remove old dumps from `directory`, if that is on this machine.

    Raises CliError, which names each server that may still have deleted text, RedisError if no Sentinel knows a primary, and
    OSError if a file cannot be read or removed.
    """
    servers = server_urls(url, with_dead=True)  # The primary comes first.
    rewrite_time = time.time()
    failures = []
    primary_offset: int | None = None
    # A replica is rewritten only once it has reached the primary's offset, and so has all deletions. Replicas found are appended.
    for server in servers:
        try:
            with connect(server, password_file, TIMEOUT_SECONDS) as client:
                info: Any = client.info("replication")
                primary_offset = info.get("master_repl_offset", 0) if primary_offset is None else primary_offset
                servers += [replica for replica in _replica_urls(server, info) if replica not in servers]
                if server != servers[0]:
                    wait_for(terminal, TITLE, partial(_behind, client, primary_offset), REPLICA_STALL_SECONDS)
                rewrite_time = _rewrite_one(client, terminal)
        except (CliError, RedisError) as error:
            address = urlsplit(server).netloc.rpartition("@")[2]
            failures.append(
                f"Valkey at {address} may still have deleted text: {_explain(error, is_replica=server != servers[0])}"
            )
    # Remove older files that a killed rewrite or a manual SAVE has left. Valkey does not load them.
    for path in [*directory.glob("temp-*"), *directory.glob("*.rdb")]:
        with suppress(FileNotFoundError):
            if path.stat().st_mtime < rewrite_time:
                path.unlink()
    if failures:
        raise CliError("; ".join(failures))


def _explain(error: Exception, *, is_replica: bool) -> str:
    if is_replica and is_outage(error):
        return f"this replica does not answer ({error}); start it, or delete its files and remove it (SENTINEL RESET)"
    return str(error)


def _replica_urls(server: str, info: dict[str, Any]) -> list[str]:
    replicas = [info.get(f"slave{number}") for number in range(info.get("connected_slaves", 0))]
    return [with_address(server, replica["ip"], replica["port"]) for replica in replicas if replica]


def _behind(client: Redis, offset: int) -> Left:
    """Return the bytes that a replica lacks up to `offset`, and the error message in case it does not catch up."""
    info: Any = client.info("replication")
    if info.get("master_link_status") != "up":  # It counts as lacking everything; `+ 1` keeps that above 0, which means done.
        return offset + 1, "this replica is not connected to the primary; see its log"
    return offset - info["slave_repl_offset"], "this replica has not received the deletions; see its log"


def _rewrite_one(client: Redis, terminal: Terminal) -> float:
    """Replace one server's files, and return the time at which the last rewrite began."""
    info: Any = client.info()
    failures, rewrite_time = [], time.time()
    # An RDB snapshot may be on disk even with snapshots turned off: one was saved, loaded at start, or made to sync a replica.
    has_loaded_snapshot = info.get("rdb_last_load_keys_loaded") and not info.get("aof_enabled")
    has_snapshot = info.get("rdb_saves") or info.get("role") == "slave" or info.get("repl_backlog_active") or has_loaded_snapshot
    takes_snapshots = _takes_snapshots(client)
    if has_snapshot or takes_snapshots is not False:  # If that is unknown (None), BGSAVE is tried, but a refusal is no failure.
        try:
            _replace(client, terminal, partial(client.bgsave, schedule=False), "rdb_last_bgsave_status")
        except ResponseError as error:
            if has_snapshot or takes_snapshots:
                failures.append(f"it refuses BGSAVE, so its RDB snapshot stays ({error}); allow that command")
    # Skip a server that has never had append-only files, because a rewrite would create them.
    if info.get("aof_enabled") or info.get("aof_rewrites"):
        try:
            rewrite_time = _replace(client, terminal, client.bgrewriteaof, "aof_last_bgrewrite_status")
        except ResponseError as error:
            failures.append(f"it refuses BGREWRITEAOF, so its append-only file stays ({error}); allow that command")
    if failures:
        raise CliError(", and ".join(failures))
    return rewrite_time


def _takes_snapshots(client: Redis) -> bool | None:
    """Return whether the server is configured to save snapshots, or None if it refuses CONFIG GET."""
    try:
        config: Any = client.config_get("save")
    except ResponseError:
        return None
    return bool(config.get("save"))


def _replace(client: Redis, terminal: Terminal, command: Callable[[], object], status_field: str) -> float:
    """Run BGSAVE or BGREWRITEAOF to its end, and return the time at which it began."""
    why = f"it has not rewritten its files within {REWRITE_SECONDS:.0f} s; see its log"
    # `wait_for` polls a pair (remaining work, error message) until the work is 0 or False.
    wait_for(terminal, TITLE, lambda: (not _start(command), why), REWRITE_SECONDS)
    began = time.time()
    wait_for(terminal, TITLE, lambda: (_is_rewriting(client), why), REWRITE_SECONDS)
    if _persistence(client)[status_field] != "ok":
        raise CliError("it has failed to rewrite its files; see its log")
    return began


def _start(command: Callable[[], object]) -> bool:
    """Start a rewrite. Return False if one is running already, because it may have begun before the last deletion."""
    try:
        command()
    except ResponseError as error:
        if "already in progress" not in str(error) and "child process is active" not in str(error):
            raise
        return False
    return True


def _is_rewriting(client: Redis) -> bool:
    status = _persistence(client)
    return bool(status["aof_rewrite_in_progress"] or status["aof_rewrite_scheduled"] or status["rdb_bgsave_in_progress"])


def _persistence(client: Redis) -> Any:
    return client.info("persistence")
