"""Tests the detection of a stalled consumer, which has lag but makes no progress, and is then reported as not ready.

`StallWatch(limit_seconds, clock)` hears from its consumer through `trying` (a record is about to be handled), `advanced` (a
record is done) and `observe` (the next offset of each assigned partition). `problem()` describes the stall, or is None.

`posts` builds sample events, and NOBODY is an address at which nothing listens.
"""

import threading

import pytest
from event_histories import posts
from service_suite import NOBODY
from servicekit.consuming.positions import PositionMoved
from servicekit.consuming.runner import GroupConsumer
from servicekit.consuming.stalls import StallWatch
from waiting import wait_until

FIRST, SECOND = ("orders", 0), ("orders", 1)


class Clock:
    """A fake clock. A loop such as `for clock.now in ...` sets its time."""

    now = 0.0

    def __call__(self):
        return self.now


def test_lag_is_a_stall_only_while_no_partition_advances():
    watch = StallWatch(20, clock := Clock())
    for clock.now in (15, 30, 45):
        watch.advanced(FIRST)
    clock.now = 60
    watch.observe({FIRST: 3, SECOND: 0}, has_lag=True)
    assert watch.problem() is None
    clock.now = 66
    assert "no progress for 21 s" in watch.problem()
    watch.observe({FIRST: 3, SECOND: 0}, has_lag=False)
    assert watch.problem() is None


@pytest.mark.parametrize("afterwards", [{FIRST: 8}, {}], ids=["moved by another", "revoked"])
def test_one_unfinished_record_is_a_stall_although_others_advance(afterwards):
    watch = StallWatch(20, clock := Clock())
    for clock.now in (0, 15, 30):
        watch.trying(FIRST, 7)
        watch.advanced(SECOND)
        watch.observe({}, has_lag=False)  # The consumer has no partitions while it joins its group again.
        watch.observe({FIRST: 7}, has_lag=True)
    assert "no progress for 30 s in orders-0 at offset 7" in watch.problem()
    clock.now = 51
    watch.observe(afterwards, has_lag=False)
    assert watch.problem() is None


@pytest.mark.full
@pytest.mark.parametrize("trouble", ["hangs", "loops"])
def test_stuck_consumer_is_not_ready_until_it_continues(kafka, topic, name, diary, running, settings, trouble):
    settings.CONSUMER_STALL_SECONDS = 2
    is_fixed, events = threading.Event(), posts(1)

    def before(envelope):
        if not is_fixed.wait(60 if trouble == "hangs" else 0):
            raise PositionMoved("again")  # The consumer then seeks back and reads the record again, endlessly.

    diary.before = before
    kafka.send(topic, *events)
    with running(consumer := GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        # The message reads "no progress for N s in TOPIC-PARTITION".
        wait_until(lambda: f"s in {topic}-" in (consumer.problem() or ""), "the stall")
        is_fixed.set()
        wait_until(lambda: diary.has_all(events) and consumer.problem() is None, "all effects, and no problem")


@pytest.mark.full
def test_a_consumer_that_reaches_no_broker_is_not_ready(name, diary, running, settings):
    settings.CONSUMER_STALL_SECONDS, settings.KAFKA_PREFERS_CONSUMER_PROTOCOL = 2, False
    with running(consumer := GroupConsumer(NOBODY, name, ["orders"], diary)):
        wait_until(lambda: "has not joined its group" in (consumer.problem() or ""), "the stall")


@pytest.mark.full
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_an_idle_member_and_one_without_partitions_are_ready(kafka, name, diary, running, protocol):
    kafka.create(name, partitions=1)
    options = {"group.protocol": protocol} | ({"heartbeat.interval.ms": 100} if protocol == "classic" else {})
    both, clock = [GroupConsumer(kafka.bootstrap_servers, name, [name], diary, options) for _ in range(2)], Clock()
    for member in both:
        member._progress.stalls = StallWatch(20, clock)
    with running(*both):
        wait_until(lambda: sorted(map(len, kafka.members(name).values())) == [0, 1], "a member without partitions")
        clock.now = 1000
        wait_until(lambda: [member.problem() for member in both] == [None, None], "both to be ready")


def test_stall_names_the_partition_that_is_stuck_and_not_one_that_is_busy():
    watch = StallWatch(20, clock := Clock())
    watch.trying(SECOND, 7)
    clock.now = 21
    watch.trying(FIRST, 3)
    assert "in orders-1 at offset 7" in watch.problem()
