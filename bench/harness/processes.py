"""Runs benchmark clients in separate processes, which connect first and then start at the same time behind a barrier."""

import multiprocessing
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ProcessPoolExecutor
from contextlib import contextmanager, suppress
from multiprocessing.synchronize import Barrier
from threading import BrokenBarrierError
from typing import TypeVar

from confluent_kafka import KafkaException

START_SECONDS = 120.0
T = TypeVar("T")
# In a client process: the barrier at which all start.
_start: Barrier


@contextmanager
def client_processes(count: int, client: Callable[..., T], *arguments: object) -> Iterator[list[Future[T]]]:
    """Run `client(*arguments)` in `count` processes, and yield their futures once all have called `wait_for_start`.

    Leaving the block waits for the processes, and raises the error of a failed one.
    """
    # Not forked: the clients in this process have threads.
    context = multiprocessing.get_context("spawn")
    start = context.Barrier(count + 1, timeout=START_SECONDS)
    with ProcessPoolExecutor(count, context, _join, (start,)) as pool:
        jobs = [pool.submit(_run, client, *arguments) for _ in range(count)]
        with suppress(BrokenBarrierError):  # The job of the client that failed has the reason.
            start.wait()
        yield jobs
    for job in sorted(jobs, key=lambda job: isinstance(job.exception(), BrokenBarrierError)):
        job.result()


def wait_for_start() -> None:
    """In a client process: wait until all others are ready too."""
    _start.wait()


def _join(start: Barrier) -> None:
    global _start  # noqa: PLW0603 - a barrier can be given to a process only when that begins
    _start = start


def _run(client: Callable[..., T], *arguments: object) -> T:
    try:
        return client(*arguments)
    except KafkaException as error:
        _start.abort()
        # Errors of the client library cannot be sent to another process.
        raise RuntimeError(str(error)) from None
