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
    """Begins jobs in order, on at most `threads` threads. A thread starts only when a job finds the others busy.

    `call_soon_threadsafe` hands a callback to the node's thread, as an event loop's method of that name does.
    """

    def __init__(self, name: str, call_soon_threadsafe: Callable[[Callable[[], None]], object], *, threads: int = 1) -> None:
        self._name = name
        self._call_soon_threadsafe = call_soon_threadsafe
        self._threads_max = threads
        self._unfinished = 0  # Only the node's thread changes this.
        self._jobs: queue.SimpleQueue[tuple[Callable[[], None], OnDone] | None] = queue.SimpleQueue()
        self._threads: list[threading.Thread] = []

    def take(self, job: Callable[[], None], done: OnDone) -> None:
        """Run `job` on a thread, then `done` on the node's, with the OSError if one ended the job."""
        self._unfinished += 1
        if len(self._threads) < min(self._unfinished, self._threads_max):
            thread = threading.Thread(target=self._work, name=self._name, daemon=True)
            thread.start()
            self._threads.append(thread)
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
            self._call_soon_threadsafe(lambda: self._finish(done, failure))

    def _finish(self, done: OnDone, failure: OSError | None) -> None:
        self._unfinished -= 1
        done(failure)

    def close(self, *, finish: bool) -> None:
        """End the threads after the queued jobs. With `finish`, wait for that."""
        for _ in self._threads:
            self._jobs.put(None)
        if finish:
            for thread in self._threads:
                thread.join()
        self._threads = []
