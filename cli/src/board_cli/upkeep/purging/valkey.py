"""Valkey's append-only files have every value that a key ever had. A rewrite replaces them by the present ones."""

import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from redis import Redis, ResponseError

from board_cli.clients.valkey import connect, server_urls
from board_cli.errors import CliError
from board_cli.terminal import Terminal
from board_cli.upkeep.purging.waiting import wait_for

TIMEOUT_SECONDS = 10.0
REWRITE_SECONDS = 600.0
TITLE = "rewriting Valkey's files"


def rewrite(url: str, directory: Path, terminal: Terminal, password_file: str = "") -> None:
    """Make Valkey rewrite its append-only files, and remove its old dumps from `directory`, if that is on this machine.

    Raises CliError if the rewrite fails or times out, RedisError if Valkey cannot be reached, and OSError if a file cannot be
    read or removed.
    """
    began = time.time()
    for server in server_urls(url):
        with connect(server, password_file, TIMEOUT_SECONDS) as client:
            began = _rewrite_one(client, terminal)
    # What a killed rewrite has left, and what somebody's SAVE has written; Valkey loads neither.
    for path in [*directory.glob("temp-*"), *directory.glob("*.rdb")]:
        with suppress(FileNotFoundError):
            if path.stat().st_mtime < began:
                path.unlink()


def _rewrite_one(client: Redis, terminal: Terminal) -> float:
    """Rewrite one server's files, and return the time at which the rewrite began."""
    why = f"Valkey has not rewritten its files within {REWRITE_SECONDS:.0f} s; see its log"
    wait_for(terminal, TITLE, lambda: (not _start(client), why), REWRITE_SECONDS)
    began = time.time()
    wait_for(terminal, TITLE, lambda: (_is_rewriting(client), why), REWRITE_SECONDS)
    if _persistence(client)["aof_last_bgrewrite_status"] != "ok":
        raise CliError("Valkey has failed to rewrite its files; see its log")
    return began


def _start(client: Redis) -> bool:
    """False while a rewrite runs: that one may have begun before the last deletion."""
    try:
        client.bgrewriteaof()
    except ResponseError as error:
        if "already in progress" not in str(error):
            raise
        return False
    return True


def _is_rewriting(client: Redis) -> bool:
    found = _persistence(client)
    return bool(found["aof_rewrite_in_progress"] or found["aof_rewrite_scheduled"])


def _persistence(client: Redis) -> Any:
    return client.info("persistence")
