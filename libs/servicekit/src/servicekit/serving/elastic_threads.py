"""A thread pool that shrinks again after a burst.

Python's ThreadPoolExecutor keeps every thread that it has started, and uses them in turn. Each one that serves requests has its
own stack and SQLite connection, about 0.4 MB. Here the thread that became idle last gets the next job, so the others time out.
"""

import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Executor, Future
from functools import partial
from queue import Empty, SimpleQueue
from typing import Any, ParamSpec, TypeVar

from django.db import connections

P = ParamSpec("P")
T = TypeVar("T")
Job = Callable[[], None]
IDLE_SECONDS = 5.0  # A thread ends after this long without a job, unless it is the last one.


class ElasticThreads(Executor):
    """Runs jobs in at most `threads_max` daemon threads. Further jobs wait in order, and the callers bound their number."""

    def __init__(self, threads_max: int, name: str) -> None:
        self._threads_max, self._name = threads_max, name
        self._lock = threading.Lock()
        self._thread_count = 0
        self._idle: list[SimpleQueue[Job]] = []  # A stack with the inbox of each idle thread.
        self._waiting: deque[Job] = deque()

    def submit(self, function: Callable[P, T], /, *args: P.args, **options: P.kwargs) -> Future[T]:
        future: Future[T] = Future()
        job = partial(_run, future, partial(function, *args, **options))
        with self._lock:
            if self._idle:
                self._idle.pop().put(job)
            elif self._thread_count < self._threads_max:
                inbox: SimpleQueue[Job] = SimpleQueue()
                inbox.put(job)
                threading.Thread(target=self._work, args=(inbox,), name=self._name, daemon=True).start()
                self._thread_count += 1
            else:
                self._waiting.append(job)
        return future

    def _work(self, inbox: SimpleQueue[Job]) -> None:
        while job := self._next_job(inbox):
            job()
            del job  # An idle thread would otherwise keep its last request and response.
            with self._lock:
                if self._waiting:
                    inbox.put(self._waiting.popleft())
                else:
                    self._idle.append(inbox)
        connections.close_all()  # Django's connections belong to this thread.

    def _next_job(self, inbox: SimpleQueue[Job]) -> Job | None:
        """Wait for a job. Return None if this thread has left the pool."""
        try:
            return inbox.get(timeout=IDLE_SECONDS)
        except Empty:
            with self._lock:
                if inbox.empty() and self._thread_count > 1:  # A job may have arrived since the timeout.
                    self._idle.remove(inbox)
                    self._thread_count -= 1
                    return None
        return inbox.get()


def _run(future: Future[Any], call: Callable[[], Any]) -> None:
    if not future.set_running_or_notify_cancel():
        return
    try:
        future.set_result(call())
    except BaseException as error:  # noqa: BLE001 - the future raises it in the caller
        future.set_exception(error)
