"""Tests `GroupConsumer` on a real broker and a real Valkey: each event is applied once, and bad records become dead letters.

`consumer` fills `diary` from `topic`.

`History(id)` builds the events of one article, and `posts(n)` builds n events for each of twelve articles. A position is the
offset of the next record to apply, which the projection stores together with its data. An event's effect is its entry in `diary`.
Dead letters go to the topic `TOPIC.GROUP.dlt`. A consumer's `problem()` says why it is not ready, or is None.
"""

import json
import threading
import time
from collections.abc import Iterator
from unittest.mock import Mock, call

import pytest
from confluent_kafka import Consumer, TopicPartition
from event_histories import History, posts
from servicekit.consuming import dead_letters, records
from servicekit.consuming.commits import OffsetCommits
from servicekit.consuming.failures import DEAD_IN_A_ROW_MAX
from servicekit.consuming.runner import GroupConsumer
from servicekit.correlation import current_id
from servicekit.envelope import Envelope, encode, parse_object
from servicekit.telemetry import metrics
from waiting import wait_until


@pytest.mark.ci
def test_consumer_starts_at_the_earliest_record_and_commits_after_applying(kafka, topic, name, diary, consumer, running) -> None:
    events = posts(3)
    kafka.send(topic, *events)
    with running(consumer):
        wait_until(lambda: diary.has_all(events), "all effects")
        wait_until(lambda: kafka.committed(name) == kafka.ends(topic), "offsets committed")
        wait_until(lambda: consumer.problem() is None, "no problem")
        more = posts(1)
        kafka.send(topic, *more)
        wait_until(lambda: diary.has_all(events + more), "what came later")
    assert kafka.committed(name) == kafka.ends(topic) == diary.store.positions(list(kafka.ends(topic)))


def test_end_of_every_partition_is_recorded_even_if_it_is_empty(kafka, topic, diary, consumer, running) -> None:
    kafka.send(topic, posts()[0])
    with running(consumer):
        # A read of no documents returns only the projection's status, which says whether it has reached each partition's end.
        wait_until(lambda: diary.store.read("article", []).has_seen_end([(topic, number) for number in range(3)]), "the ends")
    assert sum(position or 0 for position in diary.store.positions(list(kafka.ends(topic))).values()) == 1


def test_event_is_applied_under_its_correlation_id(kafka, topic, diary, consumer, running) -> None:
    seen: list[str | None] = []
    diary.before = lambda envelope: seen.append(current_id())
    kafka.send(topic, posts()[0])
    with running(consumer):
        wait_until(lambda: seen, "an effect")
    assert seen == ["a-test"]  # The correlation id of all sample events.


def test_stored_position_wins_over_the_committed_offset(kafka, topic, name, diary, consumer, running) -> None:
    """No event is skipped when the committed offsets are ahead of an empty projection, as after Valkey has lost its disk."""
    events = posts(2)
    kafka.send(topic, *events)
    kafka.commit(name, kafka.ends(topic))
    with running(consumer):
        wait_until(lambda: diary.has_all(events), "all effects")


def test_committed_offset_is_reset_at_once_for_an_empty_projection(kafka, topic, name, diary, consumer, running) -> None:
    """Otherwise the lag would be 0 while nearly everything is missing."""
    kafka.send(topic, *posts(2))
    kafka.commit(name, kafka.ends(topic))
    gate = threading.Event()

    def wait(envelope: Envelope) -> None:
        gate.wait(30)

    diary.before = wait
    with running(consumer):
        wait_until(lambda: sum(kafka.committed(name).values()) == 0, "the committed offsets at 0")
        gate.set()


@pytest.mark.full
@pytest.mark.usefixtures("prompt_commits")
def test_committed_offset_is_never_ahead_of_the_projection(kafka, topic, name, diary, consumer, running) -> None:
    """The offsets are checked continuously while records flow and a second consumer joins and leaves."""
    events = posts(40)
    second = GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)
    ahead = []

    def check_offsets() -> None:
        committed = kafka.committed(name)
        positions = diary.store.positions(list(committed))
        ahead.extend((p, offset, positions[p]) for p, offset in committed.items() if offset > (positions[p] or 0))

    with running(consumer):
        kafka.send(topic, *events[:200])
        check_offsets()
        with running(second):
            kafka.send(topic, *events[200:])
            while not diary.has_all(events):
                check_offsets()
        # A consumer that leaves during a rebalance cannot commit. The remaining one commits afterwards.
        while kafka.committed(name) != kafka.ends(topic):
            check_offsets()
    check_offsets()
    assert ahead == []
    assert kafka.committed(name) == kafka.ends(topic)


@pytest.mark.ci
def test_rebalance_neither_repeats_nor_skips_events(kafka, topic, name, diary, consumer, running) -> None:
    events = posts(60)
    half = len(events) // 2
    second = GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)
    with running(consumer):
        kafka.send(topic, *events[:half])
        with running(second):
            wait_until(lambda: sorted(len(held) for held in kafka.members(name).values()) == [1, 2], "both have partitions")
            kafka.send(topic, *events[half:])
            wait_until(lambda: diary.has_all(events), "all effects once")
        # The second consumer has left the group explicitly, so the group need not wait for its session to time out.
        assert len(kafka.members(name)) <= 1
        more = posts(2)
        kafka.send(topic, *more)
        wait_until(lambda: diary.has_all(events + more), "what came after it left")
    assert kafka.committed(name) == kafka.ends(topic)


@pytest.mark.ci
def test_revoked_partitions_are_committed_before_the_next_owner_gets_them(
    kafka, topic, name, diary, consumer, running, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Asynchronous commits are disabled here, so only the synchronous commit on revocation can have stored the offsets."""
    commit = OffsetCommits.commit

    def only_synchronous(self, consumer, partitions=None, *, asynchronous: bool = True) -> None:
        if not asynchronous:
            commit(self, consumer, partitions, asynchronous=False)

    monkeypatch.setattr(OffsetCommits, "commit", only_synchronous)
    found: dict[tuple[str, int], int] = {}

    def assigned(other: Consumer, partitions: list[TopicPartition]) -> None:
        if partitions:
            found.update({(p.topic, p.partition): p.offset for p in other.committed(partitions, timeout=30)})

    events = posts(5)
    kafka.send(topic, *events)
    other = Consumer(
        {
            "bootstrap.servers": kafka.bootstrap_servers,
            "group.id": name,
            "partition.assignment.strategy": "cooperative-sticky",
            "enable.auto.commit": False,
            "heartbeat.interval.ms": 100,  # It learns from a heartbeat that a partition has become free.
        }
    )
    try:
        with running(consumer):
            wait_until(lambda: diary.has_all(events), "all effects")
            assert kafka.committed(name) == {}
            other.subscribe([topic], on_assign=assigned)

            def has_one() -> bool:
                other.poll(0.1)
                return bool(found)

            wait_until(has_one, "a partition for the other")
            assert found.items() <= kafka.ends(topic).items()
    finally:
        other.close()


@pytest.mark.ci
def test_stopped_consumer_commits_its_progress_and_leaves_the_group(kafka, topic, name, diary, consumer) -> None:
    events = posts(30)
    kafka.send(topic, *events)
    stop, begun = threading.Event(), threading.Event()

    def slowly(envelope: Envelope) -> None:
        begun.set()
        time.sleep(0.005)

    diary.before = slowly
    thread = threading.Thread(target=consumer.run, args=(stop,))
    thread.start()
    assert begun.wait(30)
    stop.set()
    thread.join(30)
    assert not thread.is_alive()
    assert kafka.members(name) == {}
    positions = diary.store.positions(list(kafka.ends(topic)))
    assert kafka.committed(name) == positions
    assert 0 < sum(position or 0 for position in positions.values()) < len(events)


def bad_bodies() -> Iterator[tuple[str, bytes]]:
    """Yield a description and a record value for each way in which a record can be invalid."""
    good = json.loads(encode(History("100").create()))
    yield "no JSON", b"{"
    yield "empty", b""
    yield "not UTF-8", b'"\xff"'
    yield "no object", b"[]"
    yield "no id", json.dumps({**good, "id": ""}).encode()
    yield "data of another shape", json.dumps({**good, "data": {**good["data"], "title": 5}}).encode()
    yield (
        "about another article than its key",
        json.dumps({**good, "subject": "101", "data": {**good["data"], "article_id": "101"}}).encode(),
    )


@pytest.mark.full
@pytest.mark.parametrize(("what", "value"), list(bad_bodies()))
@pytest.mark.usefixtures("prompt_commits")
def test_invalid_record_becomes_a_dead_letter_and_consuming_continues(
    kafka, topic, name, diary, consumer, running, what, value
) -> None:
    history = History("100")
    before, after = history.create(), history.update()
    kafka.send(topic, before)
    kafka.send_raw(topic, value)
    kafka.send(topic, after)
    with running(consumer):
        wait_until(lambda: diary.events("100") == [before.id, after.id], "both good events")
        wait_until(lambda: kafka.committed(name) == kafka.ends(topic), "offsets committed")
    assert sum(kafka.ends(f"{topic}.{name}.dlt").values()) == 1


@pytest.mark.ci
@pytest.mark.usefixtures("prompt_commits")
def test_an_unknown_type_is_skipped_and_counted(kafka, topic, name, diary, consumer, running, monkeypatch) -> None:
    monkeypatch.setattr(metrics, "recorder", Mock())
    good = History("100").create()
    unknown = {**json.loads(encode(good)), "type": "article.pinned", "data": {"anything": 1}}
    for _ in range(DEAD_IN_A_ROW_MAX + 5):
        kafka.send_raw(topic, json.dumps(unknown).encode())
    kafka.send(topic, good)
    with running(consumer):
        wait_until(lambda: diary.events("100") == [good.id], "the good event")
        wait_until(lambda: kafka.committed(name) == kafka.ends(topic), "offsets committed")
    skip = call("board_skipped_events_total", (name, topic, "article.pinned"), 1)
    assert metrics.recorder.count.call_args_list.count(skip) == DEAD_IN_A_ROW_MAX + 5
    assert sum(kafka.ends(f"{topic}.{name}.dlt").values()) == 0


@pytest.mark.ci
@pytest.mark.usefixtures("prompt_commits")
def test_a_type_that_the_projection_does_not_handle_is_skipped(kafka, topic, name, diary, consumer, running) -> None:
    """Its data is not validated, and any number of such records may come in a row."""
    diary.types = {"article.created"}
    history = History("100")
    first, other = history.create(), history.update()
    odd = {**json.loads(encode(other)), "dataversion": 9, "data": {}}
    for _ in range(DEAD_IN_A_ROW_MAX + 5):
        kafka.send_raw(topic, json.dumps(odd).encode())
    kafka.send(topic, other, first)
    with running(consumer):
        wait_until(lambda: kafka.committed(name) == kafka.ends(topic), "offsets committed")
    assert diary.events("100") == [first.id]
    assert sum(kafka.ends(f"{topic}.{name}.dlt").values()) == 0


@pytest.mark.ci
def test_newer_data_version_stops_the_consumer_until_a_newer_release_takes_over(
    kafka, topic, name, diary, consumer, running, monkeypatch
) -> None:
    """The consumer leaves the group and sends no dead letter, so every event is applied after the upgrade."""
    history = History("100")
    first, newer, last = history.create(), history.update(), history.update()
    kafka.send(topic, first)
    kafka.send_raw(topic, json.dumps({**json.loads(encode(newer)), "dataversion": 2}).encode())
    kafka.send(topic, last)
    with running(consumer):
        wait_until(lambda: "version 2 of article.updated" in (consumer.problem() or ""), "the reason")
        wait_until(lambda: kafka.members(name) == {}, "it has left the group")
        assert diary.events("100") == [first.id]
        assert sum(kafka.committed(name).values()) == 1
        monkeypatch.setattr(records, "parse_object", _parse_as_a_newer_release)
        with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
            wait_until(lambda: diary.events("100") == [first.id, newer.id, last.id], "all effects")
    assert sum(kafka.ends(f"{topic}.{name}.dlt").values()) == 0


@pytest.mark.ci
@pytest.mark.parametrize("moment", ["assignment", "event"])
def test_key_of_the_wrong_type_stops_the_consumer_and_loses_no_event(
    kafka, topic, name, diary, consumer, running, valkey_server, caplog, moment: str
) -> None:
    event, key = History("100").create(), f"{name}:{diary.store.live_generation()}:ends"
    kafka.send(topic, event)
    with valkey_server.client() as client:

        def read_a_list_as_a_string(_: Envelope) -> None:
            client.rpush(f"{name}:note", "")
            diary.store.noted("note")

        if moment == "assignment":
            client.set(key, "not a hash")
        else:
            diary.before = read_a_list_as_a_string
        with running(consumer):
            wait_until(lambda: any(record.levelname == "CRITICAL" and record.exc_info for record in caplog.records), "the error")
            assert "WRONGTYPE" in consumer.problem()
            wait_until(lambda: kafka.members(name) == {}, "it has left the group")
        client.delete(key)
    diary.before = lambda _: None
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        wait_until(lambda: diary.events("100") == [event.id], "the effect")
    assert sum(kafka.ends(f"{topic}.{name}.dlt").values()) == 0


def _parse_as_a_newer_release(value: bytes) -> dict[str, object]:
    """Parse a record as a newer release would, which also accepts version 2."""
    return parse_object(value.replace(b'"dataversion": 2', b'"dataversion": 1'))


@pytest.mark.ci
def test_event_that_always_fails_becomes_a_dead_letter_after_its_retries(kafka, topic, name, diary, consumer, running) -> None:
    """An event that fails only at its first attempt is applied."""
    history = History("100")
    poison, shaky, good = history.create(), history.update(), history.update()
    tries: dict[str, int] = {}

    def fail(envelope: Envelope) -> None:
        tries[envelope.id] = tries.get(envelope.id, 0) + 1
        if envelope.id == poison.id or (envelope.id == shaky.id and tries[shaky.id] == 1):
            raise ValueError("a defect")

    diary.before = fail
    kafka.send(topic, poison, shaky, good)
    with running(consumer):
        wait_until(lambda: diary.events("100") == [shaky.id, good.id], "the others")
    assert tries == {poison.id: 3, shaky.id: 2, good.id: 1}
    assert sum(kafka.ends(f"{topic}.{name}.dlt").values()) == 1
    assert kafka.committed(name) == kafka.ends(topic)


@pytest.mark.ci
@pytest.mark.usefixtures("prompt_commits")
def test_dead_letter_is_acknowledged_before_the_offset_is_committed(
    kafka, name, store, diary, running, monkeypatch: pytest.MonkeyPatch
) -> None:
    """While the dead letter topic is missing, the consumer does not get past the bad record."""
    monkeypatch.setattr(dead_letters, "ACKNOWLEDGE_SECONDS", 2.0)
    kafka.create(name, partitions=1)
    history = History("100")
    first, last = history.create(), history.update()
    kafka.send(name, first)
    kafka.send_raw(name, b"no event")
    kafka.send(name, last)
    consumer = GroupConsumer(kafka.bootstrap_servers, name, [name], diary)
    with running(consumer):
        wait_until(lambda: "dead letter" in (consumer.problem() or ""), "the problem to be reported")
        wait_until(lambda: kafka.committed(name) == {(name, 0): 1}, "the first committed")
        assert diary.events("100") == [first.id]
        assert store.positions([(name, 0)]) == {(name, 0): 1}
        kafka.create(f"{name}.{name}.dlt")
        wait_until(lambda: diary.events("100") == [first.id, last.id], "the rest")
        wait_until(lambda: kafka.committed(name) == {(name, 0): 3}, "all committed")
        wait_until(lambda: consumer.problem() is None, "no problem")
    assert sum(kafka.ends(f"{name}.{name}.dlt").values()) == 1


@pytest.mark.full
def test_too_many_consecutive_dead_letters_stop_the_consumer_until_a_restart(
    kafka, topic, name, diary, consumer, running
) -> None:
    good = History("100").create()
    for _ in range(DEAD_IN_A_ROW_MAX + 3):
        kafka.send_raw(topic, b"no event")
    kafka.send(topic, good)
    with running(consumer):
        wait_until(lambda: "in a row" in (consumer.problem() or ""), "the consumer to stop")
        wait_until(lambda: kafka.members(name) == {}, "it has left the group")
        assert sum(kafka.ends(f"{topic}.{name}.dlt").values()) == DEAD_IN_A_ROW_MAX
        assert sum(kafka.committed(name).values()) == DEAD_IN_A_ROW_MAX
        assert diary.events("100") == []
    # After a restart the consumer continues where it stopped.
    again = GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)
    with running(again):
        wait_until(lambda: diary.events("100") == [good.id], "the good event")
    assert sum(kafka.ends(f"{topic}.{name}.dlt").values()) == DEAD_IN_A_ROW_MAX + 3


@pytest.mark.ci
def test_good_event_resets_the_count_of_consecutive_dead_letters(kafka, topic, name, diary, consumer, running) -> None:
    history = History("100")
    history.create()
    for _ in range(3):
        for _ in range(DEAD_IN_A_ROW_MAX - 1):
            kafka.send_raw(topic, b"no event")
        kafka.send(topic, history.update())
    with running(consumer):
        wait_until(lambda: len(diary.events("100")) == 3, "the good events")
    assert consumer.problem() is None
    assert sum(kafka.ends(f"{topic}.{name}.dlt").values()) == 3 * (DEAD_IN_A_ROW_MAX - 1)
