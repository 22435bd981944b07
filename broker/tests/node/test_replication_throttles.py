"""Tests of replication throttles in a simulated cluster: the rate is respected, and only out-of-sync replicas are slowed.

`move` and `wait_until_moved` return the time taken. `throttle(side, rate)` sets the leader's or the follower's throttle, and None
removes it.
"""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode

from .moving import Moving

pytestmark = pytest.mark.ci
RATE = 100_000  # Bytes per second.
on_each_side = pytest.mark.parametrize("sides", ["leader", "follower", "leader follower"])


def throttled(sides: str, *, rate: int = RATE, batch_bytes: int = 5000, batches: int = 60, **topics: tuple[int, ...]) -> Moving:
    """Return a cluster with filled topics, given as name=replicas, that are throttled on these sides.

    By default a topic has 300 kB, which takes three seconds to copy.
    """
    cluster = Moving()
    for name, replicas in topics.items():
        cluster.create(name, replicas)
        cluster.write(bytes(batch_bytes - 73), name, count=batches)  # A batch adds about 73 bytes to its value.
    cluster.run(600)
    for side in sides.split():
        cluster.throttle(side, rate, *topics)
    return cluster


@pytest.mark.full
@on_each_side
def test_a_move_of_three_seconds_holds_the_rate(sides: str) -> None:
    assert throttled(sides, t=(1,)).move(t=[2]) == pytest.approx(3000, rel=0.1)


@pytest.mark.parametrize("sides", ["leader", "leader follower"])
def test_the_rate_holds_for_batches_larger_than_it(sides: str) -> None:
    assert throttled(sides, batch_bytes=2 * RATE, batches=2, t=(1,)).move(t=[2]) == pytest.approx(4000, rel=0.1)


@pytest.mark.full
@on_each_side
def test_partitions_share_the_rate_and_take_turns(sides: str) -> None:
    cluster = throttled(sides, batches=20, **dict.fromkeys("abcd", (1,)))
    cluster.reassign(**{name: [2] for name in "abcd"})
    cluster.run(2000)
    assert all(8 <= cluster.replica(2, name).log.log_end_offset <= 12 for name in "abcd")
    assert 2000 + cluster.wait_until_moved(*"abcd") == pytest.approx(4000, rel=0.1)


def test_followers_share_the_rate_of_their_leader() -> None:
    assert throttled("leader", t=(1,)).move(t=[2, 3]) == pytest.approx(6000, rel=0.1)


def test_leaders_share_the_rate_of_their_follower() -> None:
    assert throttled("follower", a=(1,), b=(2,)).move(a=[3], b=[3]) == pytest.approx(6000, rel=0.1)


@pytest.mark.full
@on_each_side
def test_empty_partitions_do_not_wait_for_each_other(sides: str) -> None:
    cluster = throttled(sides, batches=0, **dict.fromkeys("abcdef", (1,)))
    assert cluster.move(**{name: [2] for name in "abcdef"}) < 300


@pytest.mark.full
@on_each_side
def test_a_move_ends_under_load_and_no_write_waits_for_it(sides: str) -> None:
    cluster = throttled(sides, t=(1,))
    cluster.reassign(t=[1, 2])
    leader, began_ms = cluster.replica(1), cluster.time.now_ms
    while cluster.partition().adding and cluster.time.now_ms - began_ms < 10_000:
        cluster.write(bytes(RATE // 40 - 73))
        cluster.run(50)
        assert leader.high_watermark == leader.log.log_end_offset
    assert cluster.time.now_ms - began_ms == pytest.approx(6000, rel=0.1)


@pytest.mark.full
@on_each_side
@pytest.mark.parametrize(("in_sync_share", "left_share"), [(0.5, 0.5), (3, 0.1)])
def test_in_sync_replicas_use_up_the_rate_but_starve_nobody(sides: str, in_sync_share: float, left_share: float) -> None:
    """In-sync traffic takes `in_sync_share` of the rate. The move gets the rest (`left_share`), but at least a tenth."""
    cluster = throttled(sides, batch_bytes=15_000, t=(1,), busy=(1, 2))
    cluster.reassign(t=[2])
    busy = cluster.replica(1, "busy")
    for _ in range(100):
        cluster.write(bytes(int(RATE * in_sync_share / 10)), "busy")
        cluster.run(100)
        assert busy.high_watermark == busy.log.log_end_offset
    assert cluster.replica(2).log.size_bytes == pytest.approx(10 * RATE * left_share, abs=40_000)


@pytest.mark.full
@on_each_side
@pytest.mark.parametrize("change", ["raised", "deleted", "another replica listed"])
def test_changing_the_throttle_resumes_a_stalled_move(sides: str, change: str) -> None:
    cluster = throttled(sides, rate=0, t=(1, 3))
    cluster.reassign(t=[1, 2])
    cluster.run(2000)
    assert cluster.produce() is ErrorCode.NONE
    assert (cluster.partition().isr, cluster.replica(2).log.log_end_offset) == ((1, 3), 1)
    for side in sides.split():
        if change == "another replica listed":
            # partition:broker pairs, none of which covers this move.
            cluster.configure("t", f"{side}.replication.throttled.replicas", "0:3,1:1,1:2")
        else:
            cluster.throttle(side, 100 * RATE if change == "raised" else None)
    assert cluster.wait_until_moved("t") < 1000


@pytest.mark.full
@on_each_side
def test_writes_do_not_wait_for_a_restarted_follower_that_is_throttled(sides: str) -> None:
    cluster = throttled(sides, rate=1, t=(1, 2))
    cluster[2].stop()
    cluster.write(bytes(5000), count=10)
    cluster.run(1000)
    cluster.start(2)
    cluster.run(600)
    assert cluster.produce(timeout_ms=100) is ErrorCode.NONE
    assert cluster.partition().isr == (1,)
