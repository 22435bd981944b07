"""Tests that the server bounds the memory of requests with large bodies, whether they come together or one after another."""

import asyncio
import gc
import threading
import weakref
from typing import Any
from unittest.mock import AsyncMock

from servicekit.serving.bridge import BYTES_BETWEEN_COLLECTIONS, LARGE_BODIES_MAX, LARGE_BODY_BYTES, WsgiBridge
from waiting import TIMEOUT_SECONDS, wait_until


async def post(bridge: WsgiBridge, body_bytes: int) -> None:
    await bridge.respond({"REQUEST_METHOD": "POST", "PATH_INFO": "/", "CONTENT_LENGTH": str(body_bytes)}, AsyncMock())


def bridge_to(view: Any) -> WsgiBridge:
    def application(environ: dict[str, Any], start_response: Any) -> list[bytes]:
        view(int(environ["CONTENT_LENGTH"]))
        start_response("200 OK", [])
        return []

    return WsgiBridge(application, threads=LARGE_BODIES_MAX + 1, queue_seconds=TIMEOUT_SECONDS, body_bytes_max=1 << 20)


def test_large_bodies_wait_for_their_turn_and_leave_the_threads_to_other_requests() -> None:
    started: list[int] = []
    may_finish = threading.Event()

    def view(body_bytes: int) -> None:
        started.append(body_bytes)
        may_finish.wait(TIMEOUT_SECONDS)

    async def scenario() -> None:
        bridge = bridge_to(view)
        requests = asyncio.gather(*(post(bridge, size) for size in [LARGE_BODY_BYTES] * 10 + [0]))
        await asyncio.to_thread(wait_until, lambda: len(started) > LARGE_BODIES_MAX, "all threads to work")
        at_once = sorted(started)
        may_finish.set()
        await requests
        assert at_once == [0] + [LARGE_BODY_BYTES] * LARGE_BODIES_MAX

    asyncio.run(scenario())
    assert len(started) == 11


class Request:
    """Like Django's, it is part of a reference cycle."""

    def __init__(self) -> None:
        self.itself = self


def test_finished_requests_are_freed_after_a_number_of_bytes() -> None:
    alive = weakref.WeakSet[Request]()

    async def scenario() -> None:
        bridge = bridge_to(lambda _: alive.add(Request()))
        for _ in range(5):
            await post(bridge, BYTES_BETWEEN_COLLECTIONS // 4)

    gc.disable()
    try:
        asyncio.run(scenario())
        assert len(alive) == 1
    finally:
        gc.enable()
