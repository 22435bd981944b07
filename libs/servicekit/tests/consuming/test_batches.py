"""Batches on a real Valkey and a real broker: they give the results of single events, in fewer round trips.

`JOURNAL` is a projection whose documents list the ids of their events, so that a lost, repeated or reordered event shows.
"""

import json
import threading
import uuid
from dataclasses import replace
from itertools import pairwise
from unittest.mock import Mock, patch

import pytest
from board_events import article, comment
from confluent_kafka import KafkaError, KafkaException, Message, TopicPartition
from event_histories import History, posts
from hypothesis import given, settings
from hypothesis import strategies as st
from redis.connection import Connection
from servicekit.consuming import ConsumerGroup, applying, batches, runner
from servicekit.consuming.applying import RecordProcessor
from servicekit.consuming.assignment import Assignment
from servicekit.consuming.commits import OffsetCommits
from servicekit.consuming.failures import FailedRecords
from servicekit.consuming.last_records import LastRecord
from servicekit.consuming.overlap import Overlap
from servicekit.consuming.progress import ReadingProgress
from servicekit.consuming.retries import Retries, RetryPolicy
from servicekit.correlation import current_id
from servicekit.envelope import encode
from servicekit.projections.projecting import DocumentProjection
from servicekit.projections.store import Change, ProjectionStore, connect
from servicekit.runtime import crash_points
from servicekit.telemetry import metrics
from waiting import wait_until

PARTITIONS = [("events", number) for number in range(3)]


def append(document, event):
    """List the event, and count it modulo 3 in an entry, so that entries are added, changed and removed."""
    count = (document.get("entries", {}).get(event.type, 0) + 1) % 3
    text = {"text": {"title": event.data["title"]}} if "title" in event.data else {}
    return {"events": [*document.get("events", []), event.id], "entries": {event.type: count} if count else {}, **text}


def change(document):
    count = len(document.get("events", []))
    return Change(document, {f"parity:{count % 2}": document.get("score", count)} if document else {})


HANDLERS = {
    article.UPDATED: append,
    comment.CREATED: append,
    article.DELETED: lambda document, event: {},
    article.LIKED: lambda document, event: document,
    article.HIDDEN: lambda document, event: document["a bug"],
    article.MODERATED: lambda document, event: {"score": float("nan")},
}
JOURNAL = DocumentProjection(
    2,
    HANDLERS,
    change,
    describe=lambda event: {"id": event.id},
    entry_keys=lambda document, event: [event.type],
    group=ConsumerGroup("journal", ["events"]),
)


def journal(server, name, before=lambda event: None):
    """Return JOURNAL in a store. `before` is called at the start of each comment's handler."""

    def commented(document, event):
        before(event)
        return append(document, event)

    store = ProjectionStore(connect(server.url), name, apart=["text"], tell=dict, has_entries=True)
    return replace(JOURNAL, handlers=HANDLERS | {comment.CREATED: commented}).into(store)


def as_messages(items):
    """Turn (subject, value) pairs into the messages of a log. The value None is an end-of-partition notice."""
    offsets, messages = [0, 0, 0], []
    for subject, value in items:
        number = int(subject) % 3
        content = {"key": subject.encode(), "value": value} if value else {"error": KafkaError(KafkaError._PARTITION_EOF)}
        messages.append(Message(topic="events", partition=number, offset=offsets[number], **content))
        offsets[number] += value is not None
    return messages


def records(events):
    return [(event.subject, encode(event)) for event in events]


class Member:
    """The parts of a consumer that apply a poll, without a Kafka client. A failed event becomes a dead letter at once."""

    def __init__(self, projection):
        positions = projection.store.begin(PARTITIONS)
        overlap = Overlap("", "group", projection.store, positions)
        commits = OffsetCommits(positions, overlap.last_records)
        self.progress = ReadingProgress(projection, positions, overlap, commits)
        self.dead_letters = []
        failed = FailedRecords(projection, positions, commits, Retries(RetryPolicy(delays=())), self, overlap=overlap)
        self.assignment = Assignment(projection, positions, commits, self.progress, failed, overlap=overlap, continuity=None)
        self._processor = RecordProcessor(
            "group", projection, self.assignment, self.progress, failed, overlap=overlap, redundant=None
        )

    def send(self, message, reason, is_stored):
        self.dead_letters.append((message.partition(), message.offset()))

    def process(self, messages):
        self._processor.process(None, messages, threading.Event())


def outcome(server, polls):
    """Apply the polls to a new store. Return all its keys, its live updates, the dead letters, and the ends that were reached."""
    name = uuid.uuid4().hex
    member = Member(journal(server, name))
    with connect(server.url) as client, client.pubsub() as channel:
        channel.subscribe(f"{name}:news")
        assert channel.get_message(timeout=30)["type"] == "subscribe"
        for poll in polls:
            member.process(poll)
        client.publish(f"{name}:news", "end")
        updates = [json.loads(text) for text in iter(lambda: channel.get_message(timeout=30)["data"], "end")]
        readers = {"string": client.get, "hash": client.hgetall, "zset": lambda key: client.zrange(key, 0, -1, withscores=True)}
        stored = {key.removeprefix(name): readers[client.type(key)](key) for key in client.keys(f"{name}:*")}
    # A last record also says when it was read.
    stored |= {key: LastRecord.parse(text)[:3] for key, text in stored.items() if ":last-record:" in key}
    return {"stored": stored, "updates": updates, "dead": member.dead_letters, "ends": member.progress._at_end}


ACTIONS = [*["comment", "update", "end"] * 4, "delete", "delete", "like", "view", "hide", "lock", "garbage"]


@pytest.mark.full
@settings(max_examples=25, deadline=None)
@given(
    actions=st.lists(st.tuples(st.sampled_from(["3", "4", "6"]), st.sampled_from(ACTIONS)), min_size=10, max_size=20),
    cuts=st.sets(st.integers(1, 19), max_size=5),
)
def test_any_split_of_a_log_gives_the_result_of_single_events(valkey_server, actions, cuts) -> None:
    others = {"end": None, "garbage": b"{"}
    log = as_messages(
        (subject, others[action] if action in others else encode(getattr(History(subject), action)()))
        for subject, action in actions
    )
    polls = [log[start:end] for start, end in pairwise([0, *sorted(cuts), None])]
    batched = outcome(valkey_server, polls)
    assert batched == outcome(valkey_server, [[message] for message in log])
    assert len(batched["dead"]) == sum(action in ("hide", "lock", "garbage") for _, action in actions)


def test_each_event_of_a_batch_has_its_live_update_and_is_counted(valkey_server, monkeypatch) -> None:
    monkeypatch.setattr(metrics, "recorder", Mock())
    events = posts(2)
    result = outcome(valkey_server, [as_messages(records(events))])
    assert [update["event"]["id"] for update in result["updates"]] == [event.id for event in events]
    assert result["stored"][":2.1:event:article:100"] == "events:1:4"
    metrics.recorder.count.assert_called_once_with("board_consumer_events_total", ("group", "applied"), 24)


def test_each_handler_runs_under_the_correlation_id_of_its_event(valkey_server, name) -> None:
    events, seen = [replace(event, correlationid=event.id) for event in posts()], []
    Member(journal(valkey_server, name, lambda event: seen.append(current_id()))).process(as_messages(records(events)))
    assert seen == [event.id for event in events]


def test_poll_with_end_notices_takes_four_round_trips(valkey_server, name, diary, monkeypatch) -> None:
    member, events = Member(journal(valkey_server, name)), posts(8)
    log = as_messages(item for subject, value in records(events) for item in [(subject, value), (subject, None)])
    member.process(log[:4])  # The client sends further requests when it connects.
    requests, send = [], Connection.send_packed_command

    def counting(connection, command, *arguments, **keywords):
        requests.append(command)
        send(connection, command, *arguments, **keywords)

    monkeypatch.setattr(Connection, "send_packed_command", counting)
    member.process(log[4:])
    assert len(requests) == 4  # WATCH, the documents, their entries, and the transaction.
    assert diary.has_all(events)
    assert member.progress._at_end == set(PARTITIONS)


def batch_sizes(projection, items):
    with patch.object(applying, "write_batch", wraps=applying.write_batch) as write:
        Member(projection).process(as_messages(items))
    return [len(call.args[1]) for call in write.call_args_list]


def test_batches_continue_after_a_bad_record(valkey_server, name) -> None:
    assert batch_sizes(journal(valkey_server, name), [*records(posts()), ("100", b"{"), *records(posts())]) == [12, 12]


@pytest.mark.parametrize(("size", "expected"), [(400_000, [2, 2]), (1_100_000, [1, 1, 1, 1])])
def test_batch_is_bounded_in_bytes(valkey_server, name, diary, size, expected) -> None:
    events = posts()[:4]
    padded = [(subject, value.ljust(size)) for subject, value in records(events)]
    assert batch_sizes(journal(valkey_server, name), padded) == expected
    assert diary.has_all(events)


def test_batch_that_is_always_overtaken_is_applied_one_by_one(valkey_server, name, diary) -> None:
    events = posts()

    def overtake(event):
        if event == events[-1]:
            diary.store.merge("article", events[0].subject, lambda document: Change(document or {"events": []}))

    Member(journal(valkey_server, name, overtake)).process(as_messages(records(events)))
    assert diary.has_all(events)


@pytest.mark.parametrize(
    ("point", "applied"), [("consumer.before-effect", 0), ("handler", 0), ("consumer.after-effect-before-commit", 24)]
)
def test_crash_leaves_all_of_a_batch_or_nothing(valkey_server, name, diary, monkeypatch, point, applied) -> None:
    events = posts(2)
    log = as_messages(records(events))

    def crash_in_handler(event):
        if point == "handler" and event == events[15]:
            raise SystemExit

    monkeypatch.setattr(crash_points, "_die", Mock(side_effect=SystemExit))
    monkeypatch.setenv(crash_points.CRASH_AT, point)
    with pytest.raises(SystemExit):
        Member(journal(valkey_server, name, crash_in_handler)).process(log)
    monkeypatch.delenv(crash_points.CRASH_AT)
    assert diary.taken("events") == applied
    Member(journal(valkey_server, name)).process(log[applied:])
    assert diary.has_all(events)


@pytest.fixture
def full_polls(monkeypatch):
    """Let a poll wait for more records, so that the first one has several."""
    monkeypatch.setattr(runner, "read", lambda consumer, seconds: consumer.consume(runner.BATCH, 0.1))


@pytest.mark.ci
def test_valkey_that_fills_up_during_a_batch_loses_nothing(kafka, topic, name, own_valkey, diary_in, running, full_polls) -> None:
    events, calls, diary = posts(3), [], diary_in(own_valkey)
    kafka.send(topic, *events)

    def fill(event):
        calls.append(event)
        if len(calls) == 2:
            client.config_set("maxmemory", "1")

    consumer = runner.GroupConsumer(kafka.bootstrap_servers, name, [topic], journal(own_valkey, name, fill))
    with own_valkey.client() as client, running(consumer):
        wait_until(lambda: "raise its maxmemory" in (consumer.problem() or ""), "the pause")
        assert diary.taken(topic) == 0
        client.config_set("maxmemory", "0")
        wait_until(lambda: diary.taken(topic) == len(events), "all records")
    assert diary.has_all(events)


@pytest.mark.parametrize("is_expelled", [pytest.param(False, marks=pytest.mark.ci), pytest.param(True, marks=pytest.mark.soak)])
def test_rebalance_during_a_batch_repeats_nothing(kafka, topic, name, valkey_server, diary, running, full_polls, is_expelled):
    """A second member joins while the first hangs in a batch. If the first is expelled, both run the same records."""
    events, more = posts(3), posts(2)
    kafka.send(topic, *events)
    in_batch, released = threading.Event(), threading.Event()

    def hang(event):
        in_batch.set()
        released.wait(60)

    overrides = {"max.poll.interval.ms": 6000} if is_expelled else {}
    first = runner.GroupConsumer(kafka.bootstrap_servers, name, [topic], journal(valkey_server, name, hang), overrides)
    second = runner.GroupConsumer(kafka.bootstrap_servers, name, [topic], journal(valkey_server, name))
    with running(first):
        assert in_batch.wait(30)
        with running(second):
            if is_expelled:
                wait_until(lambda: diary.has_all(events), "the second member to take over")
            else:
                wait_until(lambda: len(kafka.members(name)) == 2, "the second member")
            released.set()
            kafka.send(topic, *more)
            wait_until(lambda: sum(map(bool, kafka.members(name).values())) == 2, "both members to have partitions")
            wait_until(lambda: diary.taken(topic) == len(events + more), "all records")
    assert diary.has_all(events + more)


def test_event_that_needs_entries_without_end_becomes_a_dead_letter(valkey_server, name, caplog) -> None:
    endless = replace(JOURNAL, entry_keys=lambda document, event: [event.type, uuid.uuid4().hex])
    member = Member(endless.into(journal(valkey_server, name).store))
    history = History("3")
    member.process(as_messages(records([history.comment(), history.comment()])))
    assert member.dead_letters == [(0, 1)]  # The first event has found no document, and so has loaded no entries.
    assert "`entry_keys` still names new entries" in caplog.text


def test_score_that_is_no_number_costs_only_its_own_event(valkey_server, name, diary) -> None:
    history = History("3")
    first, faulty, last = history.comment(), history.lock(), history.comment()
    member = Member(journal(valkey_server, name))
    member.process(as_messages(records([first, faulty, last])))
    assert member.dead_letters == [(0, 1)]
    assert diary.has_all([first, last])


def test_records_of_a_revoked_partition_are_left_to_its_next_owner(valkey_server, name, diary) -> None:
    revoked, kept = History("3").comment(), History("4").comment()
    member = Member(journal(valkey_server, name))
    member.assignment.on_lost(None, [TopicPartition("events", 0)])
    member.process(as_messages(records([revoked, kept])))
    assert (diary.events("3"), diary.events("4"), diary.taken("events")) == ([], [kept.id], 1)


def test_error_of_the_client_ends_a_poll_after_the_records_before_it(valkey_server, name, diary) -> None:
    events = posts()
    log = as_messages(records(events))
    log.insert(2, Message(topic="events", partition=0, error=KafkaError(KafkaError.TOPIC_AUTHORIZATION_FAILED)))
    with pytest.raises(KafkaException, match="TOPIC_AUTHORIZATION_FAILED"):
        Member(journal(valkey_server, name)).process(log)
    assert diary.has_all(events[:2])
    assert diary.taken("events") == 2


@pytest.mark.parametrize(("offset", "expected"), [(1, [3, 1]), (3, [3]), (5, [5])])
def test_end_notice_keeps_its_place_only_before_a_jump_back(offset, expected) -> None:
    end = Message(topic="events", partition=0, offset=3, error=KafkaError(KafkaError._PARTITION_EOF))
    record = Message(topic="events", partition=0, offset=offset, value=b"{}")
    assert [message.offset() for message in batches.with_ends_last([end, record])] == expected


def test_batch_refuses_an_event_that_was_not_read_from_kafka(valkey_server, name) -> None:
    with pytest.raises(ValueError, match="needs a topic, a partition and an offset"):
        journal(valkey_server, name).apply_all([], posts())
