"""Runs blocking disk calls on worker threads. Each job is one or more system calls that release the GIL.

A callback on the node's thread receives the result of each job. The threads are daemons, so a call that hangs does not keep the
process alive.
"""

import contextlib
import queue
import threading
from collections.abc import Callable

from tinykraft.storage.port import OnDone


class Worker:
    """Runs jobs in order on a fixed number of threads, which start with the first job.

    `call_soon_threadsafe` hands a callback to the node's thread, as an event loop's method of that name does.
    """

    def __init__(self, name: str, call_soon_threadsafe: Callable[[Callable[[], None]], object], *, threads: int = 1) -> None:
        self._name = name
        self._call_soon_threadsafe = call_soon_threadsafe
        self._count = threads
        self._jobs: queue.SimpleQueue[tuple[Callable[[], None], OnDone] | None] = queue.SimpleQueue()
        self._threads: list[threading.Thread] = []

    def take(self, job: Callable[[], None], done: OnDone) -> None:
        """Run `job` on a thread, then `done` on the node's, with the OSError if one ended the job."""
        if not self._threads:
            self._threads = [threading.Thread(target=self._work, name=self._name, daemon=True) for _ in range(self._count)]
            for thread in self._threads:
                thread.start()
        self._jobs.put((job, done))

    def _work(self) -> None:
        while (taken := self._jobs.get()) is not None:
            job, done = taken
            failure: OSError | None = None
            try:
                job()
            except OSError as error:
                failure = error.with_traceback(None)
            self._report(done, failure)
            # Free the job's objects now, not with the next job.
            del taken, job, done

    def _report(self, done: OnDone, failure: OSError | None) -> None:
        # RuntimeError: the loop is closed, and nothing waits for the result.
        with contextlib.suppress(RuntimeError):
            self._call_soon_threadsafe(lambda: done(failure))

    def close(self, *, finish: bool) -> None:
        """End the threads after the queued jobs. With `finish`, wait for that."""
        for _ in self._threads:
            self._jobs.put(None)
        if finish:
            for thread in self._threads:
                thread.join()
        self._threads = []
