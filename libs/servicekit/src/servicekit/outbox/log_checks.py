"""Lets a read model ask the publishing services, through Valkey, whether a log that went back has all their events (ADR 0048).

The log itself cannot tell: its marks come late, and not at all while a publisher's worker is down. So a read model that notices a
change stores a new random id, its doubt, and asks with that. Each publisher's log watch answers that id once an examination
that began afterwards has found no fault. This compares no clocks, and a request that Valkey has lost is simply made again.

A publisher (`source`) has one hash, with a field for each reader. An error of Valkey is not raised, and counts as no answer.
"""

import logging
import uuid
from collections.abc import Iterable, Mapping
from functools import cache
from typing import Any

from redis import RedisError

from servicekit.config.project import service_name, valkey_url
from servicekit.outbox.waking import valkey_client
from servicekit.runtime.valkey_errors import log_unless_outage
from servicekit.runtime.valkey_names import LOG_CHECKS

log = logging.getLogger(__name__)
TIMEOUT_SECONDS = 2.0
_PASSED = " passed"  # Follows the id of a doubt that the publisher has answered.
# Both scripts get the reader, the doubt, and its answered form. With the flag allow-oom they may write while Valkey is full.
_ASK = """#!lua flags=allow-oom
if redis.call('HGET', KEYS[1], ARGV[1]) == ARGV[3] then return 1 end
redis.call('HSET', KEYS[1], ARGV[1], ARGV[2])
"""
_ANSWER = """#!lua flags=allow-oom
if redis.call('HGET', KEYS[1], ARGV[1]) == ARGV[2] then redis.call('HSET', KEYS[1], ARGV[1], ARGV[3]) end
"""
_client = cache(valkey_client)


def new_doubt() -> str:
    return uuid.uuid4().hex


def ask(sources: Iterable[str], doubt: str) -> list[str]:
    """Ask these publishers to examine the log, and return those that have not found it complete since the doubt arose."""
    return [source for source in sorted(set(sources)) if not _run(_ASK, source, service_name(), doubt)]


def pending(source: str) -> dict[str, str]:
    """Return the doubts that this publisher has not answered, by the names of their readers."""
    stored = _send("HGETALL", LOG_CHECKS.format(source=source)) or {}
    return {reader.decode(): doubt.decode() for reader, doubt in stored.items() if not doubt.endswith(_PASSED.encode())}


def answer(source: str, doubts: Mapping[str, str]) -> None:
    """Say that the log is complete. `doubts` must have been `pending` before the examination began."""
    for reader, doubt in doubts.items():
        _run(_ANSWER, source, reader, doubt)


def _run(script: str, source: str, reader: str, doubt: str) -> Any:
    return _send("EVAL", script, 1, LOG_CHECKS.format(source=source), reader, doubt, doubt + _PASSED)


def _send(*command: str | int) -> Any:
    if not (url := valkey_url()):
        return None
    try:
        return _client(url, TIMEOUT_SECONDS).execute_command(*command)  # type: ignore[no-untyped-call]
    except RedisError as error:
        log_unless_outage(log, "Valkey has refused a command for the checks of the log", error)
        return None
