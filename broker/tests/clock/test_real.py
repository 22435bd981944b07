"""Tests of `RealClock` on a real asyncio event loop."""

import asyncio
import time
from unittest.mock import Mock, patch

from tinykraft.clock.real import RealClock


def test_callbacks_run_in_order_and_not_early() -> None:
    async def run() -> list[tuple[str, bool]]:
        clock = RealClock(asyncio.get_running_loop())
        ran: list[tuple[str, bool]] = []
        over = asyncio.Event()
        start = clock.monotonic_ms()

        def note(name: str, due: int) -> None:
            """Record that the callback has run, and whether its due time had come."""
            # A loop may wake a clock tick early; a millisecond is rounded down on both sides.
            ran.append((name, clock.monotonic_ms() >= due - 1))

        # Time stands still while the timers are set. Otherwise a pause of this process would make several of them due at once.
        with patch("time.monotonic_ns", return_value=start * 1_000_000), patch("time.monotonic", return_value=start / 1000):
            clock.call_at(start + 30, lambda: (note("later", start + 30), over.set()))
            clock.call_at(start + 10, lambda: note("sooner", start + 10))
            clock.call_at(start - 1000, lambda: note("past", start))
            clock.call_at(start + 20, lambda: note("cancelled", 0)).cancel()
        clock.call_soon(lambda: note("soon", start))
        assert ran == []
        await asyncio.wait_for(over.wait(), 30)
        return ran

    # "past" and "soon" are both due at once, so their order is open.
    assert sorted(asyncio.run(run())[:2]) == [("past", True), ("soon", True)]
    assert asyncio.run(run())[2:] == [("sooner", True), ("later", True)]


def test_wall_and_monotonic_time_are_in_milliseconds() -> None:
    async def run() -> None:
        clock = RealClock(asyncio.get_running_loop())
        before = time.time_ns() // 1_000_000
        assert before <= clock.wall_ms() <= time.time_ns() // 1_000_000
        readings = [clock.monotonic_ms() for _ in range(1000)]
        assert readings == sorted(readings)
        assert all(isinstance(reading, int) for reading in readings)

    asyncio.run(run())


def test_timer_that_the_loop_fires_early_waits_for_the_rest_of_its_time() -> None:
    """While a Mac sleeps, uvloop's clock runs on and `time.monotonic` stands still."""
    loop, callback = Mock(), Mock()
    with patch("time.monotonic_ns", return_value=1_000_000_000) as monotonic_ns:
        timer = RealClock(loop).call_at(9000, callback)
        monotonic_ns.return_value = 3_000_000_000
        second_handle = loop.call_later.return_value = Mock()
        loop.call_later.call_args.args[1]()
        assert [call.args[0] for call in loop.call_later.call_args_list] == [8, 6]
        timer.cancel()
        second_handle.cancel.assert_called_once()
    callback.assert_not_called()
