"""Fsyncs open files, at once or on the worker threads of a lane (a queue of fsyncs).

A lane fsyncs several files at the same time, because concurrent fsyncs share a commit of the file system's journal and a flush of
the drive's cache. It collects the jobs of one event loop iteration before it wakes its threads. Threads that began while the loop
still queues jobs would compete with it for the GIL, which costs more than the fsyncs of a fast disk (docs/adr/0004).
"""

import contextlib
import os
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from tinykraft_wire.macos import full_fsync

from tinykraft.metrics import Summary
from tinykraft.storage import page_cache, syncfs, system_calls
from tinykraft.storage.port import FSYNCS_AT_ONCE, FsyncError, Fsyncs, Lane, OnDone
from tinykraft.storage.worker import Worker

# Stands in for the descriptor of a directory on Windows, which has none.
DIRECTORY = -2


def fsync(descriptor: int, path: str) -> None:
    """Make a file or a directory durable. Raises FsyncError."""
    if sys.platform == "win32" and descriptor == DIRECTORY:
        return system_calls.flush_directory(path)
    try:
        full_fsync(descriptor)
    except OSError as error:
        raise _failure(error, [descriptor], path) from error


def _failure(error: OSError, descriptors: Sequence[int], path: str) -> FsyncError:
    """Return the error to report for files that could not be made durable, after evicting them from the page cache.

    Linux keeps the pages that it failed to write, and marks them as clean. After a restart, recovery would find their records
    intact, and a producer's retry would be acknowledged as a duplicate of what is not on the disk.
    """
    for descriptor in descriptors:
        page_cache.evict(descriptor)
    return FsyncError(error.errno, error.strerror, path)


def close_all(descriptors: Sequence[tuple[int, str]]) -> None:
    for descriptor, _ in descriptors:
        if descriptor != DIRECTORY:
            os.close(descriptor)


@dataclass(slots=True, eq=False)
class _Job:
    descriptors: list[tuple[int, str]]  # Each with its path.
    done: OnDone
    earlier_fsyncs: int  # How many descriptors the lane's earlier jobs had.
    durations_ms: list[int]  # Of the fsyncs that have succeeded.
    error: OSError | None = None


class FsyncLane:
    """The jobs of one lane. `call_soon_threadsafe` hands a callback to the node's thread, as in `Worker`."""

    def __init__(self, lane: Lane, call_soon_threadsafe: Callable[[Callable[[], None]], object]) -> None:
        self._call_soon = call_soon_threadsafe
        self._worker = Worker(f"fsync-{lane.value}", call_soon_threadsafe, threads=FSYNCS_AT_ONCE)
        self.times = Summary()
        self._fsyncs_taken = 0
        self._unfinished: dict[_Job, None] = {}  # Oldest first. The threads remove jobs, so a reader makes a copy.
        self._collected: list[_Job] = []

    @property
    def fsyncs(self) -> Fsyncs:
        jobs = self._unfinished.copy()
        if not jobs:
            return Fsyncs(0, self._fsyncs_taken)
        oldest = next(iter(jobs))
        return Fsyncs(len(jobs), oldest.earlier_fsyncs + len(oldest.durations_ms))

    def holds(self, paths: Sequence[str]) -> bool:
        """Return whether an unfinished job has one of these files open, or a file in one of these directories."""
        prefixes = tuple(f"{path}/" for path in paths)
        return any(f"{held}/".startswith(prefixes) for job in self._unfinished.copy() for _, held in job.descriptors)

    def take(self, descriptors: list[tuple[int, str]], done: OnDone) -> None:
        """Fsync these descriptors, each with its path, and close them."""
        job = _Job(descriptors, done, self._fsyncs_taken, [])
        self._fsyncs_taken += len(descriptors)
        self._unfinished[job] = None
        self._collected.append(job)
        if system_calls.WINDOWS:  # There the event loop may block until a job has closed its files (`holds`).
            self._begin()
        elif len(self._collected) == 1:
            with contextlib.suppress(RuntimeError):  # The loop is closed, so `close` runs the job.
                self._call_soon(self._begin)

    def close(self, *, finish: bool) -> None:
        self._collected = []
        self._worker.close(finish=finish)
        if finish:  # The event loop has not begun these.
            self._fsync_in_turn(list(self._unfinished))

    def _begin(self) -> None:
        """Begin the collected jobs. If they would occupy all threads, one syncfs is faster."""
        jobs, self._collected = self._collected, []
        descriptors = [descriptor for job in jobs for descriptor, _ in job.descriptors]
        if len(jobs) >= FSYNCS_AT_ONCE and syncfs.is_safe(descriptors):
            self._worker.take(partial(self._sync_together, jobs, descriptors), partial(self._end_together, jobs))
        else:
            self._divide(jobs)

    def _divide(self, jobs: list[_Job]) -> None:
        for first in range(min(len(jobs), FSYNCS_AT_ONCE)):
            share = jobs[first::FSYNCS_AT_ONCE]
            self._worker.take(partial(self._fsync_in_turn, share), partial(self._report, share))

    def _fsync_in_turn(self, jobs: list[_Job]) -> None:
        for job in jobs:
            try:
                for descriptor, path in job.descriptors:
                    began_ns = time.monotonic_ns()
                    fsync(descriptor, path)
                    job.durations_ms.append(_elapsed_ms(began_ns))
            except OSError as error:
                job.error = error.with_traceback(None)
            self._release(job)

    def _sync_together(self, jobs: list[_Job], descriptors: list[int]) -> None:
        """Raises `syncfs.Abandoned`, which leaves the jobs unfinished."""
        began_ns = time.monotonic_ns()
        failure = None
        try:
            syncfs.sync(descriptors)
            jobs[0].durations_ms.append(_elapsed_ms(began_ns))
        except syncfs.Abandoned:
            raise
        except OSError as error:
            first_path = next(path for job in jobs for _, path in job.descriptors)
            failure = _failure(error, descriptors, first_path)
        for job in jobs:
            job.error = failure
            self._release(job)

    def _end_together(self, jobs: list[_Job], abandoned: OSError | None) -> None:
        if abandoned is None:
            self._report(jobs)
        else:
            self._divide([job for job in jobs if job in self._unfinished])  # `close` may have finished them.

    def _release(self, job: _Job) -> None:
        try:
            close_all(job.descriptors)
        except OSError as error:  # NFS may report a failed write only here.
            job.error = job.error or error.with_traceback(None)
        del self._unfinished[job]

    def _report(self, jobs: list[_Job], _: OSError | None = None) -> None:
        for job in jobs:
            for duration_ms in job.durations_ms:  # Not on the workers, because a `Summary` allows only one writing thread.
                self.times.observe(duration_ms)
            job.done(job.error)


def _elapsed_ms(began_ns: int) -> int:
    return (time.monotonic_ns() - began_ns) // 1_000_000
