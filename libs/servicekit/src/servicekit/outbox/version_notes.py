"""Notes in Valkey which version an event gives an object, so that a read model knows an outdated copy before the event arrives.

OUTBOX_NOTED_VERSIONS maps each event type that is noted to the field of its data with the object's id. A note is written before
its transaction commits, so no crash can come between the two. After a rollback, a current copy merely looks outdated.

All services share one Valkey stream, and each reading process keeps a copy of it. The key VERSION_NOTES_HEAD changes with every
write, so a reader that has read that key along with its own data usually needs no further round trip.

The notes can have a gap: the stream was trimmed, a writer could not reach Valkey, or Valkey was restarted, replaced or emptied.
Each gap removes the hash VERSION_NOTES_COVERAGE, or leaves it with the id of another server. Every relay then stores there when
it had sent all events from before the gap. A consumer that has been at the end of the log since then lacks only noted versions.
"""

import logging
import math
import threading
import time
from collections import OrderedDict
from functools import cache, partial
from typing import Any, NamedTuple

from django.db import transaction
from redis import RedisError

from servicekit.config.project import service_name, valkey_url
from servicekit.db.sqlite_lock import after_unlock
from servicekit.outbox.changes import changes
from servicekit.outbox.waking import QUIET_SECONDS, TIMEOUT_SECONDS, valkey_client
from servicekit.runtime import change_feed
from servicekit.runtime.circuit_breaker import CircuitBreaker
from servicekit.runtime.valkey_errors import is_outage, log_unless_outage
from servicekit.runtime.valkey_names import VERSION_NOTES, VERSION_NOTES_COVERAGE, VERSION_NOTES_HEAD

log = logging.getLogger(__name__)
NOTES_MAX = 4000  # A longer stream loses its older half.
RETRY_SECONDS = 0.5  # The pause between two attempts to report a gap.
# A consumer reports once a second that it has been at the end of the log since its last report.
REPORT_SECONDS = 1.0
_KEYS = (VERSION_NOTES, VERSION_NOTES_HEAD, VERSION_NOTES_COVERAGE)  # The KEYS of every script.
# Each service has two fields in the coverage: a time after the gap, and when it had sent all events from before that time.
_GAP_FIELD, _SENT_FIELD = "{}.gap", "{}.sent"
# The head is a time, because a counter would repeat its values after Valkey has lost its last writes.
_MOVE_HEAD = "redis.call('SET', KEYS[2], table.concat(redis.call('TIME'), '.'))"
_IDENTIFY = "local server = redis.call('INFO', 'server'):match('run_id:(%x+)') or ''"  # Each start of a server has a new id.
# ARGV are the note's text and NOTES_MAX. Returns 0 if older notes were dropped. The flag lets it write while Valkey is full.
_NOTE = f"""#!lua flags=allow-oom
redis.call('XADD', KEYS[1], '*', 'note', ARGV[1])
{_MOVE_HEAD}
if redis.call('XLEN', KEYS[1]) <= tonumber(ARGV[2]) then return 1 end
redis.call('XTRIM', KEYS[1], 'MAXLEN', math.floor(ARGV[2] / 2))
redis.call('DEL', KEYS[3])
return 0
"""
_REPORT_GAP = f"""#!lua flags=allow-oom
redis.call('DEL', KEYS[3])
{_MOVE_HEAD}
"""
# ARGV are a service's two fields, its watermark and the time. The first call after a gap only stores that time, because the relay
# may have read its outbox before the gap.
_COVER = f"""#!lua flags=allow-oom
{_IDENTIFY}
if redis.call('HGET', KEYS[3], 'server') ~= server then
    redis.call('DEL', KEYS[3])
    redis.call('HSET', KEYS[3], 'server', server)
    {_MOVE_HEAD}
end
local gap_at = redis.call('HGET', KEYS[3], ARGV[1])
if not gap_at then
    redis.call('HSET', KEYS[3], ARGV[1], ARGV[4])
elseif tonumber(ARGV[3]) >= tonumber(gap_at) and redis.call('HSETNX', KEYS[3], ARGV[2], ARGV[4]) == 1 then
    {_MOVE_HEAD}
end
"""
# ARGV are the id of the server that the reader has read last, and the id of the last note that it has from there.
_READ = f"""#!lua flags=no-writes
{_IDENTIFY}
local coverage = redis.call('HGET', KEYS[3], 'server') == server and redis.call('HGETALL', KEYS[3]) or {{}}
local first = ARGV[1] == server and '(' .. ARGV[2] or '-'
return {{server, redis.call('GET', KEYS[2]) or '', coverage, redis.call('XRANGE', KEYS[1], first, '+')}}
"""
_NO_NOTE = b"0-0"  # The stream id before all others.
_client = cache(valkey_client)


class Note(NamedTuple):
    """The newest noted version of an object, and the type of the event that has it."""

    version: int
    event_type: str


def note(object_id: str, version: int, event_type: str, *, using: str) -> None:
    """Note a version that the open transaction of the database `using` is about to commit. An error of Valkey is not raised."""
    text = f"{service_name()} {object_id} {version} {event_type}"
    if changes.send("EVAL", _NOTE, len(_KEYS), *_KEYS, text, NOTES_MAX) != 1:
        # The relay must see this transaction's events before it may close the gap. A trim can have dropped their notes too.
        transaction.on_commit(_gaps.report, using=using)
    invalidate = partial(changes.invalidate, change_feed.of_noted_versions(service_name()))
    transaction.on_commit(partial(after_unlock, invalidate), using=using)


class _Gaps:
    """Reports gaps in a thread, which tries until Valkey is back. There is one such thread at most."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._url: str | None = None  # The server that has yet to learn of a gap.
        self._is_running = False

    def report(self) -> None:
        with self._lock:
            self._url = valkey_url()
            if not self._is_running:
                self._is_running = True
                threading.Thread(target=self._run, name="gap in the notes", daemon=True).start()

    def _run(self) -> None:
        while url := self._take_url():
            try:
                _client(url, TIMEOUT_SECONDS).eval(_REPORT_GAP, len(_KEYS), *_KEYS)
            except RedisError as error:
                log_unless_outage(log, "Valkey has refused the report of a gap in the notes", error)
                if is_outage(error):
                    with self._lock:
                        self._url = self._url or url
                    time.sleep(RETRY_SECONDS)

    def _take_url(self) -> str | None:
        with self._lock:
            url, self._url = self._url, None
            self._is_running = bool(url)
        return url


_gaps = _Gaps()


class VersionNotes:
    """A process's copy of the notes, which all its threads share. An error of Valkey is not raised, but counts as a gap."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._breaker = CircuitBreaker(1, QUIET_SECONDS, half_open=False)
        self._notes = OrderedDict[str, Note]()  # By "SERVICE ID", oldest first.
        self._coverage: dict[bytes, bytes] = {}
        self._head: str | None = None  # None while the copy is not known to be current.
        self._server, self._last_id = b"", _NO_NOTE

    def cover(self, service: str, watermark: float) -> None:
        """Tell all readers that this service has sent all events from before `watermark`, a Unix time. That ends earlier gaps."""
        fields = _GAP_FIELD.format(service), _SENT_FIELD.format(service)
        self._send("EVAL", _COVER, len(_KEYS), *_KEYS, *fields, watermark, time.time())

    def follow(self, head: str | None = None) -> None:
        """Bring the copy up to date. `head` is the value of VERSION_NOTES_HEAD, if the caller has just read it."""
        if head is None:
            head = (self._send("GET", VERSION_NOTES_HEAD) or b"").decode()
        if head != self._head:
            self.refresh()

    def refresh(self) -> None:
        """Fetch the new notes. Unlike `follow`, this also notices a restart of Valkey after which nobody has written."""
        with self._lock:
            reply = self._send("EVAL", _READ, len(_KEYS), *_KEYS, self._server, self._last_id)
            if reply is None:
                return
            server, head, coverage, entries = reply
            if server != self._server:
                self._server, self._last_id = server, _NO_NOTE
            for note_id, (_, text) in entries:
                self._take(text.decode())
                self._last_id = note_id
            self._coverage = dict(zip(coverage[::2], coverage[1::2], strict=True))
            self._head = head.decode()

    def _take(self, text: str) -> None:
        key, version, event_type = text.rsplit(" ", 2)
        self._notes[key] = Note(int(version), event_type)  # The object's lock puts its notes in order, so the last one counts.
        self._notes.move_to_end(key)
        if len(self._notes) > NOTES_MAX:
            self._notes.popitem(last=False)

    def newer_than(self, service: str, object_id: int | str, version: int) -> Note | None:
        """Return the note of this service's object, if that has a higher version."""
        found = self._notes.get(f"{service} {object_id}")
        return found if found is not None and found.version > version else None

    def is_complete(self, service: str, lag_seconds: float) -> bool:
        """Whether a consumer that was at the end of the log so long ago lacks none of this service's versions without a note."""
        sent_at = float(self._coverage.get(_SENT_FIELD.format(service).encode(), math.inf))
        return time.time() - lag_seconds >= sent_at + REPORT_SECONDS

    def _send(self, *command: str | bytes | float) -> Any:
        url = valkey_url()
        if url and not self._breaker.is_open():
            try:
                return _client(url, TIMEOUT_SECONDS).execute_command(*command)  # type: ignore[no-untyped-call]
            except RedisError as error:
                log_unless_outage(log, "Valkey has refused a command for the notes of versions", error)
                self._breaker.record_failure()
        self._head, self._coverage = None, {}
        return None
