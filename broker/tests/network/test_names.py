"""Tests of DNS resolution: lookups of one name are shared, a cache covers a slow or failing resolver, and queues are bounded.

`Names` is the caching layer under test. It starts a lookup for every request, and falls back to the cached addresses if that
fails or takes longer than `USE_CACHED_AFTER_MS`.
"""

import errno
import socket
from collections.abc import Callable

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.network.names import CACHED_MAX, LOOKUPS_MAX, USE_CACHED_AFTER_MS, WAITING_MAX, Addresses, Names, OnFound

AGAIN = socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")


class World:
    """A `Names` on a fake resolver, whose lookups stay pending until the test calls `answer`.

    `asked` lists the hosts that were looked up, and `found` the results that callers got.
    """

    def __init__(self) -> None:
        self.clock = SimulatedClock()
        self.lookups: dict[str, OnFound] = {}
        self.asked: list[str] = []
        self.found: list[Addresses | OSError] = []
        self.names = Names(self._look_up, self._call_later)

    def _look_up(self, host: str, on_found: OnFound) -> None:
        self.asked.append(host)
        self.lookups[host] = on_found

    def _call_later(self, callback: Callable[[], None], delay_ms: int) -> None:
        self.clock.call_at(self.clock.now_ms + delay_ms, callback)

    def resolve(self, host: str = "b2") -> None:
        self.names.resolve(host, self.found.append)

    def answer(self, answer: Addresses | OSError, host: str = "b2") -> None:
        self.lookups.pop(host)(answer)

    def turn(self, milliseconds: int) -> None:
        """Advance the simulated clock."""
        self.clock.run_until(self.clock.now_ms + milliseconds)


@pytest.fixture
def world() -> World:
    return World()


@pytest.mark.parametrize("address", ["10.0.0.1", "::1", "fe80::1%eth0"])
def test_an_address_needs_no_lookup(world: World, address: str) -> None:
    world.resolve(address)
    assert (world.found, world.asked) == ([(address,)], [])


def test_concurrent_requests_for_a_name_share_one_lookup(world: World) -> None:
    world.resolve()
    world.resolve()
    world.answer(("10.0.0.2", "10.0.0.3"))
    assert (world.asked, world.found) == (["b2"], [("10.0.0.2", "10.0.0.3")] * 2)


def test_a_name_that_was_never_found_waits_and_fails(world: World) -> None:
    world.resolve()
    world.turn(60_000)
    assert world.found == []
    world.answer(AGAIN)
    assert world.found == [AGAIN]


def test_cached_address_is_used_when_the_resolver_is_slow_or_fails(world: World) -> None:
    world.resolve()
    world.answer(("10.0.0.2",))
    world.found.clear()
    world.resolve()
    world.turn(USE_CACHED_AFTER_MS - 1)
    assert world.found == []
    world.turn(1)
    assert world.found == [("10.0.0.2",)]
    world.answer(AGAIN)
    assert len(world.found) == 1, "the late failure must not call back a second time"
    world.resolve()
    world.answer(AGAIN)
    assert world.found == [("10.0.0.2",)] * 2


def test_cache_entry_may_be_evicted_during_its_lookup(world: World) -> None:
    world.resolve()
    world.answer(("10.0.0.2",))
    world.resolve()
    for number in range(CACHED_MAX):
        world.names.resolve(f"b-{number}", lambda found: None)
        world.answer(("10.0.0.1",), f"b-{number}")
    world.turn(USE_CACHED_AFTER_MS)
    assert world.found == [("10.0.0.2",)] * 2


def test_a_node_that_has_moved_is_found_at_its_new_address(world: World) -> None:
    for address in ("10.0.0.2", "10.0.0.9"):
        world.resolve()
        world.answer((address,))
    world.turn(60_000)
    assert world.found == [("10.0.0.2",), ("10.0.0.9",)]


def test_late_answer_updates_the_cache(world: World) -> None:
    world.resolve()
    world.answer(("10.0.0.2",))
    world.resolve()
    world.turn(USE_CACHED_AFTER_MS)
    world.answer(("10.0.0.9",))
    world.resolve()
    world.turn(USE_CACHED_AFTER_MS)
    assert world.found[-1] == ("10.0.0.9",)


def test_hanging_lookups_are_limited_and_do_not_block_other_names(world: World) -> None:
    for number in range(LOOKUPS_MAX - 1):
        world.resolve(f"hangs-{number}")
    world.resolve()
    world.answer(("10.0.0.2",))
    assert world.found == [("10.0.0.2",)]
    world.resolve("hangs-too")
    world.resolve("one-too-many")
    world.turn(0)
    assert isinstance(error := world.found[-1], OSError)
    assert error.errno == errno.EAGAIN
    world.resolve()
    world.turn(0)
    assert world.found[-1] == ("10.0.0.2",), "a cached name is answered even at the limit of lookups"


def test_waiting_requests_and_cache_size_are_limited(world: World) -> None:
    for _ in range(WAITING_MAX + 1):
        world.resolve("hangs")
    world.turn(0)
    assert [getattr(error, "errno", None) for error in world.found] == [errno.EAGAIN]
    world.found.clear()
    for number in range(CACHED_MAX + 1):
        world.resolve(f"b{number}")
        world.answer(("10.0.0.1",), f"b{number}")
    world.found.clear()
    # With a failing resolver, the oldest name has been evicted and fails, while the newest comes from the cache.
    for number in (0, CACHED_MAX):
        world.resolve(f"b{number}")
        world.answer(OSError(errno.EIO, "?"), f"b{number}")
    assert [type(found) for found in world.found] == [OSError, tuple]
