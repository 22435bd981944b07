"""Tests of the thread pool that serves requests: its bound, the order of its jobs, and that it shrinks after a burst."""

import threading

import pytest
from servicekit.serving import elastic_threads
from servicekit.serving.elastic_threads import ElasticThreads
from waiting import wait_until

TIMEOUT_SECONDS = 30


def thread_count(name: str) -> int:
    return sum(thread.name == name for thread in threading.enumerate())


def test_jobs_beyond_the_bound_wait_in_order_and_can_be_cancelled() -> None:
    pool, release, done = ElasticThreads(1, "bounded"), threading.Event(), []
    pool.submit(release.wait, TIMEOUT_SECONDS)
    futures = [pool.submit(done.append, number) for number in range(3)]
    assert thread_count("bounded") == 1 and futures[1].cancel()
    release.set()
    futures[2].result(TIMEOUT_SECONDS)
    assert done == [0, 2]


def test_an_error_reaches_the_caller_and_the_thread_goes_on() -> None:
    pool = ElasticThreads(1, "failing")
    with pytest.raises(ValueError, match="invalid literal"):
        pool.submit(int, "x").result(TIMEOUT_SECONDS)
    assert pool.submit(int, "11", base=2).result(TIMEOUT_SECONDS) == 3


def test_after_each_burst_one_thread_remains_although_jobs_keep_coming(monkeypatch: pytest.MonkeyPatch) -> None:
    closed: list[None] = []
    monkeypatch.setattr(elastic_threads, "IDLE_SECONDS", 0.05)
    monkeypatch.setattr(elastic_threads.connections, "close_all", lambda: closed.append(None))
    pool, all_running = ElasticThreads(4, "burst"), threading.Barrier(4, timeout=TIMEOUT_SECONDS)
    for burst in (1, 2):
        for future in [pool.submit(all_running.wait) for _ in range(4)]:
            future.result(TIMEOUT_SECONDS)
        wait_until(lambda: pool.submit(thread_count, "burst").result(TIMEOUT_SECONDS) == 1, "the end of the idle threads")
        assert len(closed) >= 3 * burst
