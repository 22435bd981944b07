"""Decides how long a relay (the loop that sends an outbox to Kafka) waits between two rounds, and waits."""

import math
import threading
import time
from collections import deque

from servicekit.outbox.lease import LEASE_MS
from servicekit.outbox.sending import relay_rows
from servicekit.outbox.waking import WakeupListener, wake_relay
from servicekit.worker.linger import Linger

POLL_SECONDS = 0.5
# If writers can wake it through Valkey, a relay that has been idle for IDLE_AFTER_SECONDS polls only to renew its lease in time.
# Each poll also advances the outbox's watermark, which the board's readers trust for five seconds.
IDLE_AFTER_SECONDS, IDLE_POLL_SECONDS = 10.0, LEASE_MS / 2 / 1000
# With several databases: how often the relay checks whether a missing outbox table has been migrated since.
TABLE_POLL_SECONDS = 5.0
# Each round wakes every broker and consumer, so the relay pauses longer under heavy load. The load is heavy if the last second
# had this many rows, in several rounds. One transaction with many events is no reason to delay the next.
_HEAVY_LOAD_ROWS = 20
_HEAVY_LOAD_ROUNDS = 3
_HEAVY_LOAD_PAUSE_SECONDS = 0.25


class RelayPacing:
    """The waits of one relay, from its start until `stop` is set."""

    def __init__(self, stop: threading.Event) -> None:
        self._stop = stop
        self._listener = WakeupListener()  # Writers send a wake-up after each commit, which ends a wait early.
        self._linger = Linger(relay_rows.BATCH_ROWS)  # Under load it asks for short pauses, so that batches get larger.
        self._recent_rounds: deque[tuple[float, int]] = deque(maxlen=_HEAVY_LOAD_ROWS)  # When each ended, and its rows.
        self._round_began_at = time.monotonic()
        self._idle_since = math.inf  # When the first of the idle rounds in a row began; inf if the last round was not idle.
        threading.Thread(target=_wake_at, args=(stop,), name="relay stop", daemon=True).start()

    def wait(self, count: int, *, is_idle: bool, has_table: bool, is_full: bool = False) -> None:
        """Wait after a round that has read `count` rows.

        `is_idle` says that it held the lease and found the outbox empty, and `is_full` that its batch reached the limit in bytes.
        """
        self._idle_since = min(self._idle_since, self._round_began_at) if is_idle else math.inf
        if count:
            self._recent_rounds.append((time.monotonic(), count))
            pause_seconds = 0.0 if is_full else self._linger.pause_seconds(count)
            self._stop.wait(_HEAVY_LOAD_PAUSE_SECONDS if pause_seconds and self._is_load_heavy() else pause_seconds)
        elif not has_table:
            self._stop.wait(TABLE_POLL_SECONDS)
        else:
            is_long_idle = time.monotonic() - self._idle_since > IDLE_AFTER_SECONDS
            self._listener.wait(IDLE_POLL_SECONDS if is_long_idle and self._listener.is_reliable else POLL_SECONDS)
        self._round_began_at = time.monotonic()

    def _is_load_heavy(self) -> bool:
        a_second_ago = time.monotonic() - 1
        counts = [count for ended_at, count in self._recent_rounds if ended_at > a_second_ago]
        return len(counts) >= _HEAVY_LOAD_ROUNDS and sum(counts) >= _HEAVY_LOAD_ROWS

    def close(self) -> None:
        self._listener.close()


def _wake_at(stop: threading.Event) -> None:
    """Wake the relay at shutdown, because its wait for a wake-up does not watch `stop`."""
    stop.wait()
    wake_relay()
