"""Tests `GroupConsumer` when its Valkey store is down, full, flushed or restored, and when its broker dies or loses its log.

`diary_in(own_valkey)` is a `diary` on a server that the test may kill. `History(id)` builds the events of one article, and
`posts(n)` builds n events for each of twelve articles.

An event's effect is its entry in `diary`. A consumer stores when it last reached the end of each partition (a mark).
`store.read("article", [])` reads no documents, only these marks: `ends_ms`, `has_seen_end` and `lag_ms`. A consumer's `problem()`
says why it is not ready. `_uncommitted` has the partitions whose offsets it must still commit to Kafka.
"""

import threading
import time

import pytest
from confluent_kafka import KafkaError, Message, TopicPartition
from event_histories import History, posts
from peers.valkey import ValkeyServer
from servicekit.consuming.commits import OffsetCommits
from servicekit.consuming.group_protocol import CLASSIC_SESSION_TIMEOUT_MS
from servicekit.consuming.positions import PositionMoved, Step
from servicekit.consuming.progress import CHECK_SECONDS
from servicekit.consuming.runner import GroupConsumer
from servicekit.envelope import Envelope, encode
from servicekit.projections.store import Change
from tinykraft.testing import BrokerProcess
from waiting import wait_until

pytestmark = pytest.mark.ci


@pytest.mark.full
@pytest.mark.usefixtures("prompt_commits")
def test_consumer_pauses_and_stays_in_its_group_while_valkey_is_down(
    kafka, topic, name, own_valkey: ValkeyServer, diary_in, running
) -> None:
    """The outage outlasts max.poll.interval.ms and the session timeout.

    The paused consumer keeps polling, so it stays a member.
    """
    diary = diary_in(own_valkey)
    limits = {"max.poll.interval.ms": CLASSIC_SESSION_TIMEOUT_MS, "session.timeout.ms": CLASSIC_SESSION_TIMEOUT_MS}
    consumer = GroupConsumer(kafka.bootstrap_servers, name, [topic], diary, limits)
    events = posts(2)
    kafka.send(topic, *events)
    with running(consumer):
        wait_until(lambda: diary.has_all(events), "the first effects")
        members = kafka.members(name)
        own_valkey.kill()
        more = posts(2)
        kafka.send(topic, *more)
        wait_until(lambda: "valkey" in (consumer.problem() or ""), "the problem to be reported")
        time.sleep(CLASSIC_SESSION_TIMEOUT_MS / 1000 + 2)
        assert kafka.members(name) == members
        own_valkey.start()
        wait_until(lambda: diary.has_all(events + more), "the rest")
        assert kafka.members(name) == members
        wait_until(lambda: consumer.problem() is None, "no problem")
        wait_until(lambda: kafka.committed(name) == kafka.ends(topic), "offsets committed")
    assert sum(kafka.ends(f"{topic}.{name}.dlt").values()) == 0


@pytest.mark.full
def test_partitions_revoked_during_a_pause_are_consumed_when_they_are_assigned_again(
    kafka, topic, name, own_valkey: ValkeyServer, diary, diary_in, running
) -> None:
    own = diary_in(own_valkey)
    quick = {"heartbeat.interval.ms": 100}
    consumer = GroupConsumer(kafka.bootstrap_servers, name, [topic], own, quick)
    with running(consumer):
        wait_until(lambda: len(consumer._progress._at_end) == 3, "all partitions")
        own_valkey.kill()
        wait_until(lambda: "valkey" in (consumer.problem() or ""), "the pause")
        with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary, quick)):
            wait_until(lambda: len(consumer._assignment.positions) < 3, "a partition to be taken away")
            own_valkey.start()
            wait_until(lambda: consumer.problem() is None, "the end of the pause")
        for partition in range(3):
            kafka.send_raw(topic, encode(posts(1)[0]), partition=partition)
        wait_until(lambda: own.taken(topic) == 3, "a record of each partition")


def test_full_valkey_stays_readable_and_events_wait_for_free_memory(
    kafka, topic, name, own_valkey: ValkeyServer, diary_in, running
) -> None:
    diary = diary_in(own_valkey)
    consumer = GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)
    events, more = posts(2), posts(2)
    kafka.send(topic, *events)
    with running(consumer), own_valkey.client() as client:
        wait_until(lambda: diary.has_all(events), "the first effects")
        client.config_set("maxmemory", "1mb")
        kafka.send(topic, *more)
        wait_until(lambda: "raise its maxmemory" in (consumer.problem() or ""), "the problem to be reported with its remedy")
        assert diary.store.read("article", [events[0].subject]).found[0].document is not None
        # Data fetched from the owning service is returned, although it cannot be stored.
        assert diary.store.merge("article", "7", lambda document: Change({"value": 1})) == {"value": 1}
        client.config_set("maxmemory", "0")
        wait_until(lambda: diary.has_all(events + more), "the rest")
        wait_until(lambda: consumer.problem() is None, "no problem")
    assert sum(kafka.ends(f"{topic}.{name}.dlt").values()) == 0


def test_consumer_does_not_join_its_group_while_valkey_is_down(
    kafka, topic, name, own_valkey: ValkeyServer, diary_in, running
) -> None:
    """A member that cannot work would only hold partitions that another could read."""
    own_valkey.kill()
    diary = diary_in(own_valkey)
    consumer = GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)
    events = posts(1)
    kafka.send(topic, *events)
    with running(consumer):
        wait_until(lambda: "valkey" in (consumer.problem() or ""), "the problem to be reported")
        assert name not in {group.group_id for group in kafka.admin.list_consumer_groups().result(30).valid}
        own_valkey.start()
        wait_until(lambda: diary.has_all(events), "the effects")


@pytest.mark.usefixtures("prompt_commits")
def test_valkey_killed_under_load_neither_loses_nor_repeats_an_event(
    kafka, topic, name, own_valkey: ValkeyServer, diary_in, running
) -> None:
    diary = diary_in(own_valkey)
    consumer = GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)
    events = posts(90)
    with running(consumer):
        for begin in range(0, len(events), 360):
            kafka.send(topic, *events[begin : begin + 360])
            wait_until(lambda begin=begin: diary.taken(topic) > begin + 20, "some effects")
            own_valkey.kill()
            own_valkey.start()
        wait_until(lambda: diary.taken(topic) == len(events), "all taken")
        assert diary.has_all(events)
        wait_until(lambda: kafka.committed(name) == kafka.ends(topic), "offsets committed")


@pytest.mark.full
@pytest.mark.parametrize("under_load", [True, False])
@pytest.mark.usefixtures("prompt_commits")
def test_flushed_projection_is_rebuilt_automatically(
    kafka, topic, name, own_valkey: ValkeyServer, diary_in, running, under_load: bool
) -> None:
    diary = diary_in(own_valkey)
    consumer = GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)
    events = posts(30)
    kafka.send(topic, *events)
    with running(consumer), own_valkey.client() as client:
        wait_until(lambda: diary.taken(topic) >= (50 if under_load else len(events)), "effects")
        if not under_load:
            wait_until(lambda: kafka.committed(name) == kafka.ends(topic), "offsets committed")
        client.flushall()
        wait_until(lambda: diary.has_all(events), "all effects once more")
        wait_until(lambda: kafka.committed(name) == kafka.ends(topic), "offsets committed")
        wait_until(lambda: diary.store.read("article", []).has_seen_end(list(kafka.ends(topic))), "the ends")


def test_projection_restored_to_an_older_state_catches_up(
    kafka, topic, diary, store, consumer, running, valkey_server: ValkeyServer, name
) -> None:
    """This imitates a Valkey that has lost its last second of writes: documents and positions go back together."""
    history = History("100")
    first, second = history.create(), history.update()
    with running(consumer), valkey_server.client() as client:
        kafka.send(topic, first)
        wait_until(lambda: diary.events("100") == [first.id], "the first effect")
        # `2.1` is the key prefix of the live generation, the current copy of the projection.
        backup = {key: client.get(key) for key in client.scan_iter(f"{name}:2.1:*") if client.type(key) == "string"}
        kafka.send(topic, second)
        wait_until(lambda: diary.events("100") == [first.id, second.id], "the second effect")
        client.mset(backup)
        wait_until(lambda: diary.events("100") == [first.id, second.id], "the second effect again")


@pytest.mark.full
def test_consumer_continues_in_a_newly_swapped_in_generation(kafka, topic, diary, store, consumer, running) -> None:
    history = History("100")
    first = history.create()
    kafka.send(topic, first)
    with running(consumer):
        wait_until(lambda: diary.events("100") == [first.id], "the first effect")
        # Make an empty copy of the projection (a generation) the live one, as a rebuild that has read nothing would.
        store.next_generation().swap()
        assert diary.events("100") == []
        wait_until(lambda: diary.events("100") == [first.id], "the effect in the new one")
        second = history.update()
        kafka.send(topic, second)
        wait_until(lambda: diary.events("100") == [first.id, second.id], "the next effect")


def test_offset_before_the_position_is_never_applied(consumer, topic, diary, store) -> None:
    """The client may have fetched the record twice. Whether the log went back is decided after the consumer's seek."""
    store.begin([(topic, 0)])
    store.skip(Step(topic, 0, 0, 9))
    consumer._assignment.positions[topic, 0] = 9
    event = History("100").create()
    poll = [Message(topic=topic, partition=0, offset=5, key=b"100", value=encode(event))]
    for _ in range(2):
        with pytest.raises(PositionMoved):
            consumer._records.process(None, poll, threading.Event())
    assert diary.events("100") == []
    assert store.positions([(topic, 0)]) == {(topic, 0): 9}


@pytest.mark.full
def test_failed_commit_is_repeated_when_the_broker_is_back(kafka_at, name, diary, running) -> None:
    """No new record arrives that would trigger a commit."""
    history = History("100")
    events = [history.create(), *(history.update() for _ in range(9))]
    with BrokerProcess() as process:
        kafka = kafka_at(process.bootstrap_servers)
        kafka.create(name)
        kafka.send(name, *events)

        def kill_at_the_last(envelope: Envelope) -> None:
            if envelope.id == events[-1].id:
                process.kill()

        diary.before = kill_at_the_last
        with running(GroupConsumer(kafka.bootstrap_servers, name, [name], diary)):
            wait_until(lambda: diary.events("100") == [event.id for event in events], "all effects")
            process.start()
            wait_until(lambda: sum(kafka.committed(name).values()) == len(events), "offsets committed")


@pytest.mark.full
def test_the_lag_grows_only_while_the_log_cannot_be_read(kafka_at, name, diary, store, running) -> None:
    """The lag is the age of the marks, since the age of the last event cannot tell a quiet topic from a dead broker."""

    def lag_ms() -> int:
        found = store.read("article", []).lag_ms([(name, number) for number in range(3)])
        return 10**9 if found is None else found  # None means that the ends were never reached.

    with BrokerProcess() as process:
        kafka = kafka_at(process.bootstrap_servers)
        kafka.create(name)
        kafka.send(name, *posts(1))
        with running(GroupConsumer(kafka.bootstrap_servers, name, [name], diary)):
            wait_until(lambda: lag_ms() < 10**9, "the ends")
            marked = store.read("article", []).ends_ms
            wait_until(
                lambda: min(store.read("article", []).ends_ms.values()) > max(marked.values()), "newer marks, without events"
            )
            process.kill()
            wait_until(lambda: lag_ms() > 3 * CHECK_SECONDS * 1000, "a lag")
            process.start()
            wait_until(lambda: lag_ms() < 2 * CHECK_SECONDS * 1000, "no lag")


@pytest.mark.full
def test_a_log_that_ends_before_the_position_is_read_from_its_beginning(kafka, topic, diary, store, consumer, running) -> None:
    """This happens when a broker comes back with another disk. Reading again is better than waiting for ever."""
    partitions = [(topic, number) for number in range(3)]
    store.begin(partitions)
    for number in range(3):
        store.skip(Step(topic, number, 0, 1000))
    events = posts(2)
    kafka.send(topic, *events)
    with running(consumer):
        wait_until(lambda: diary.has_all(events), "all effects")


def test_rejected_commit_is_repeated_for_partitions_that_are_still_assigned(topic) -> None:
    commits = OffsetCommits({(topic, 0): 5}, {})
    refusal = KafkaError(KafkaError.REBALANCE_IN_PROGRESS)
    commits.on_commit(refusal, [TopicPartition(topic, 0, 5), TopicPartition(topic, 1, 7)])
    assert commits._uncommitted == {(topic, 0)}
    commits._uncommitted.clear()
    commits.on_commit(None, [TopicPartition(topic, 0, 5)])
    assert commits._uncommitted == set()


def test_only_one_asynchronous_commit_is_in_flight_and_the_next_has_the_latest_offsets(topic) -> None:
    """Otherwise librdkafka would queue commits while the coordinator moves, and then send them one by one."""
    sent: list[dict[int, int]] = []
    positions: dict[tuple[str, int], int] = {}
    commits = OffsetCommits(positions, {})

    class Kafka:
        def commit(self, *, offsets: list[TopicPartition], asynchronous: bool) -> None:
            sent.append({p.partition: p.offset for p in offsets})

    def commit_position(partition: int, offset: int, *, asynchronous: bool = True) -> None:
        positions[topic, partition] = offset
        commits.add_urgent([(topic, partition)])  # So the interval does not hold it back.
        commits.commit(Kafka(), asynchronous=asynchronous)

    commit_position(0, 5)
    commit_position(0, 6)
    commit_position(1, 7)
    assert sent == [{0: 5}]
    commits.on_commit(None, [TopicPartition(topic, 0, 5)])
    commits.commit(Kafka(), asynchronous=True)
    assert sent == [{0: 5}, {0: 6, 1: 7}]
    # The synchronous commit on revocation is sent at once, even with another in flight.
    commit_position(1, 8, asynchronous=False)
    assert sent[2:] == [{1: 8}]


@pytest.mark.full
def test_flushed_projection_is_not_reported_complete_before_it_has_caught_up(
    kafka, topic, name, own_valkey: ValkeyServer, diary_in, running
) -> None:
    """Until then, readers fetch their lists from the owning service."""
    diary = diary_in(own_valkey)
    events = posts(20)
    kafka.send(topic, *events)
    partitions = list(kafka.ends(topic))
    early = []

    def check_completeness(envelope: Envelope) -> None:
        if diary.store.read("article", []).has_seen_end(partitions):
            early.append(diary.taken(topic))

    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)), own_valkey.client() as client:
        wait_until(lambda: diary.store.read("article", []).has_seen_end(partitions), "the ends")
        diary.before = check_completeness
        client.flushall()
        wait_until(lambda: diary.taken(topic) == len(events), "all effects once more")
        wait_until(lambda: diary.store.read("article", []).has_seen_end(partitions), "the ends once more")
    assert early == []


@pytest.mark.full
def test_partition_ends_keep_being_recorded_under_steady_traffic(kafka, topic, diary, consumer, running, monkeypatch) -> None:
    """While each fetch returns a record, librdkafka never reports the end of the partition."""
    monkeypatch.setattr("servicekit.consuming.progress.CHECK_SECONDS", 0.25)  # The test counts reports, not seconds.
    history, is_over = History("100"), threading.Event()

    def write() -> None:
        while not is_over.wait(0.02):
            kafka.send(topic, history.update())

    writer = threading.Thread(target=write)
    history.create()
    with running(consumer):
        writer.start()
        try:
            wait_until(lambda: diary.taken(topic) > 10, "some effects")
            seen: set[int] = set()

            def marks() -> int:
                ends = diary.store.read("article", []).ends_ms
                seen.add(max(ends.values(), default=0))
                return len(seen)

            wait_until(lambda: marks() > 4, "marks that go on")
            (busy,) = [p for p, offset in diary.store.positions(list(kafka.ends(topic))).items() if offset]
            wait_until(lambda: busy in diary.store.read("article", []).ends_ms, "a mark of the busy partition")
            before = diary.store.read("article", []).ends_ms[busy]
            wait_until(lambda: diary.store.read("article", []).ends_ms[busy] > before, "a newer mark of the busy partition")
        finally:
            is_over.set()
            writer.join()
