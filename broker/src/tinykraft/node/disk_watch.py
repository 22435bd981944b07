"""Detects a disk that hangs: fsyncs are in flight, and none has completed for a long time.

A broker with a slow disk keeps serving: heartbeats do not wait for it, and acknowledged records are in the page caches of the
ISR. A disk that hangs is reported to `on_failure`, as if an fsync had returned an error (docs/adr/0012). Kafka just waits.
The watch counts its own checks and not the time between them, so a process that was frozen does not blame the disk.
"""

import errno
from collections.abc import Callable

from tinykraft.clock.port import Clock, Timer
from tinykraft.log.failure import LogDirFailure
from tinykraft.storage.port import Lane, Storage

# Linux reports a hung task after the same time (hung_task_timeout_secs). Network disks recover from shorter pauses.
HANGS_MS = 120_000
CHECK_MS = 10_000


class DiskWatch:
    def __init__(self, storage: Storage, clock: Clock, directory: str, on_failure: Callable[[LogDirFailure], None]) -> None:
        self._storage = storage
        self._clock = clock
        self._directory = directory
        self._on_failure = on_failure
        self._timer: Timer | None = None
        # By lane (a queue of fsyncs, for partitions or for the quorum): the completed count, and the checks since it grew.
        self._done = dict.fromkeys(Lane, 0)
        self._stalled_checks = dict.fromkeys(Lane, 0)

    def start(self) -> None:
        self._timer = self._clock.call_at(self._clock.monotonic_ms() + CHECK_MS, self._check)

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _check(self) -> None:
        for lane in Lane:
            waiting, done = self._storage.fsyncs(lane)
            is_stalled = waiting and done == self._done[lane]
            self._done[lane], self._stalled_checks[lane] = done, self._stalled_checks[lane] + 1 if is_stalled else 0
        if max(self._stalled_checks.values()) * CHECK_MS >= HANGS_MS:
            why = f"no fsync completed for {HANGS_MS // 1000} s: the disk hangs"
            self._on_failure(LogDirFailure(self._directory, OSError(errno.ETIMEDOUT, why)))
            return
        self.start()
