"""Tests the consumer's retries of a failed event: the delays, and that waiting blocks neither other partitions nor a shutdown.

`Retries.schedule` counts a failure, and returns the seconds until the next attempt, or None if the event must go to the dead
letter topic (`TOPIC.GROUP.dlt`). A handler raises `RetryLater` to postpone its event, for at most `later_seconds` in total.

A consumer's `problem()` says why it is not ready, and its `warning()` lists the events that wait for a retry.
"""

import threading
from datetime import timedelta

import pytest
from confluent_kafka import Message
from event_histories import History
from servicekit.consuming.retries import Retries, RetryLater, RetryPolicy
from servicekit.consuming.runner import GroupConsumer
from servicekit.envelope import encode
from waiting import wait_until

PLACE = ("orders", 0)  # The topic and the partition.
RECORD = Message(topic="orders", partition=0, offset=5)
AN_HOUR = RetryPolicy((3600,))


def delays(policy, errors):
    """Fail one event with each of these errors in turn, and return the delay after each failure."""
    retries = Retries(policy)
    return [retries.schedule(PLACE, RECORD, "event", error) for error in errors]


def test_failures_follow_the_delays_and_each_event_has_its_own_count():
    assert delays(RetryPolicy((1, 2)), [ValueError()] * 3) == [1, 2, None]
    assert delays(RetryPolicy(()), [ValueError()]) == [None]
    retries = Retries(RetryPolicy((1, 2)))
    assert [retries.schedule(PLACE, RECORD, event, ValueError()) for event in "aab"] == [1, 2, 1]


def test_retry_later_uses_up_no_attempt_and_has_its_own_time_limit():
    policy = RetryPolicy((7,), later_seconds=200)
    # The delay doubles up to 60 s. The ninth is cut to 17 s, which is what is left of the 200 s.
    assert delays(policy, [RetryLater()] * 10) == [1, 2, 4, 8, 16, 32, 60, 60, 17, None]
    asked = [RetryLater(delay=timedelta(seconds=50)), ValueError(), RetryLater(delay=float("inf")), RetryLater(delay=1)]
    assert delays(policy, asked) == [50, 7, 150, None]
    assert delays(policy, [RetryLater(delay=0), RetryLater(delay=-5)]) == [0.1, 0.1]


def test_invalid_retry_later_delay_is_rejected():
    for delay in ("30", float("nan")):
        with pytest.raises(ValueError, match="a number of seconds"):
            RetryLater(delay=delay)
    with pytest.raises(ValueError, match=r"RetryLater\(delay=30\)"):
        RetryLater(30)


def failing(diary, event, times):
    """Make applying this event fail `times` times. Return a list that collects its attempts."""
    tries = []

    def before(envelope):
        if envelope.id == event.id:
            tries.append(envelope)
            if len(tries) <= times:
                raise ConnectionError("the warehouse is down")

    diary.before = before
    return tries


@pytest.mark.full
@pytest.mark.parametrize("delay", [0, 0.3])
def test_a_retried_event_keeps_its_place_in_the_order(kafka, topic, name, diary, running, delay):
    history = History("100")
    events = [history.create(), *(history.update() for _ in range(300))]
    tries = failing(diary, events[5], 3)
    kafka.send(topic, *events)
    consumer = GroupConsumer(kafka.bootstrap_servers, name, [topic], diary, retries=RetryPolicy([delay] * 3))
    with running(consumer):
        wait_until(lambda: diary.has_all(events), "all effects, in order")
    assert (len(tries), consumer.warning(), sum(kafka.ends(f"{topic}.{name}.dlt").values())) == (4, None, 0)


@pytest.mark.full
def test_waiting_event_blocks_only_its_partition_and_makes_the_consumer_not_ready(kafka, topic, name, diary, running, settings):
    """The event waits for an hour, so leaving the `running` block also shows that a shutdown does not wait for the retry."""
    settings.CONSUMER_STALL_SECONDS = 2
    stuck, other = History("100"), History("200")
    first, second, elsewhere = stuck.create(), stuck.update(), other.create()
    tries = failing(diary, first, 1)
    kafka.send_raw(topic, encode(first), partition=0)
    kafka.send_raw(topic, encode(second), partition=0)
    consumer = GroupConsumer(kafka.bootstrap_servers, name, [topic], diary, retries=AN_HOUR)
    with running(consumer):
        wait_until(lambda: consumer.warning() == f"{topic}-0 at offset 0 waits for try 2 after ConnectionError", "the warning")
        members = kafka.members(name)
        wait_until(lambda: f"in {topic}-0 at offset 0" in (consumer.problem() or ""), "the stall")
        kafka.send_raw(topic, encode(elsewhere), key=b"200", partition=1)
        wait_until(lambda: diary.events("200") == [elsewhere.id], "the other partition")
        assert f"in {topic}-0 at offset 0" in consumer.problem()
        assert (kafka.members(name), diary.events("100"), len(tries)) == (members, [], 1)
    assert kafka.members(name) == {}


@pytest.mark.full
def test_partition_revoked_during_a_retry_is_consumed_when_it_is_assigned_again(kafka, topic, name, diary, running):
    histories, is_fixed = [History(str(100 + number)) for number in range(3)], threading.Event()

    def send(events):
        for number, event in enumerate(events):
            kafka.send_raw(topic, encode(event), key=event.subject.encode(), partition=number)

    def member():
        return GroupConsumer(kafka.bootstrap_servers, name, [topic], diary, {"heartbeat.interval.ms": 100}, retries=AN_HOUR)

    diary.before = lambda envelope: is_fixed.is_set() or 1 / 0  # Every event fails until `is_fixed` is set.
    send([history.create() for history in histories])
    with running(consumer := member()):
        wait_until(lambda: (consumer.warning() or "").count("waits") == 3, "three waiting events")
        is_fixed.set()
        # A second member takes over one partition, applies its event at once, and leaves again.
        with running(member()):
            wait_until(lambda: diary.taken(topic) == 1, "the other member's effect")
        send([history.update() for history in histories])
        wait_until(lambda: diary.taken(topic) == 2, "the next event of the partition that came back")
        assert consumer.warning().count("waits") == 2  # The two partitions that never moved still wait.
