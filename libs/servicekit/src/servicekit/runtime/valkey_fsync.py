"""Waits until Valkey has fsynced, for the few steps after which the log could no longer restore its last second.

Valkey fsyncs once a second. With `appendfsync always`, its one thread would make every reader wait for the disk too. WAITAOF is
no help, because under `appendfsync everysec` Valkey 9.1 answers it before the fsync (`flushAppendOnlyFile` in its aof.c).
"""

import time
from typing import Any

from redis import Redis, exceptions

from servicekit.runtime.valkey import client_for

FSYNC_INTERVAL_SECONDS = 1.0
POLL_SECONDS = 0.02
TIMEOUT_SECONDS = 30.0


def wait_for_fsync(url: str) -> None:
    """Return when all writes that Valkey has acknowledged are on disk, which takes a second. Raises RedisError if it fails."""
    with client_for(url, TIMEOUT_SECONDS) as client:
        _wait_until_no_fsync_runs(client)  # Meanwhile Valkey may keep new writes in its memory.
        time.sleep(FSYNC_INTERVAL_SECONDS)
        client.ping()  # Before it replies, Valkey starts an fsync that is due.
        _wait_until_no_fsync_runs(client)


def _wait_until_no_fsync_runs(client: Redis) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        info: Any = client.info("persistence")
        # An external server may have no append-only file, and then lacks these fields.
        if not info.get("aof_pending_bio_fsync") and info.get("aof_last_write_status", "ok") == "ok":
            return
        time.sleep(POLL_SECONDS)
    raise exceptions.TimeoutError(f"Valkey has not completed an fsync in {TIMEOUT_SECONDS:.0f} s; check its disk")
