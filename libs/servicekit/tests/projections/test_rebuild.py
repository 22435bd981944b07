"""Tests rebuilding a projection from the Kafka log into a new generation (copy) in Valkey, and switching to it.

"Marks" are control records with which a service brackets a republish of its whole state, or reports that the log is incomplete. A
rebuild must reject an incomplete log.

A projection is a read model, and `store` is its storage. Its generations are labelled SHAPE.NUMBER, the format's version and a
counter, so the first here is "2.1". `rebuild` takes a function that makes a projection for the new generation's store, such as
`type(diary)`. A diary calls its hook `before` ahead of each event. `posts(n)` makes n events for each of twelve articles.
"""

import threading
from datetime import UTC, datetime
from functools import partial
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException, Message, Producer, TopicPartition
from event_histories import History, posts
from safe_cuts import safe_cuts
from servicekit.consuming import ConsumerGroup, marks
from servicekit.consuming.last_records import LastRecord
from servicekit.consuming.positions import DependencyDown, NewerShape, Step, StoreFull
from servicekit.consuming.rebuild import RebuildFailed
from servicekit.consuming.runner import GroupConsumer
from servicekit.consuming.topics import Topics
from servicekit.envelope import SOURCES, Envelope, encode
from servicekit.outbox import log_checks
from servicekit.projections import rebuild as rebuild_module
from servicekit.projections import topic_watch
from servicekit.projections.projecting import DocumentProjection
from servicekit.projections.rebuild import Renewal, rebuild
from servicekit.projections.store import Change, ProjectionStore, connect
from servicekit.runtime.valkey_names import Note
from waiting import wait_until

EMPTY_PROJECTION = DocumentProjection(2, {}, Change, group=ConsumerGroup("test", []))


def contents(client, name: str, generation: str) -> dict[str, str]:  # type: ignore[no-untyped-def]
    """Return all keys and values of a generation, except for those that hold times."""
    prefix = f"{name}:{generation}:"
    keys = [
        key for key in client.scan_iter(f"{prefix}*", count=1000) if key.removeprefix(prefix) not in ("ends", "last-event-ms")
    ]
    texts = {key.removeprefix(prefix): client.get(key) for key in keys}
    last_records = {key: str(LastRecord.parse(text)[:3]) for key, text in texts.items() if text and "last-record:" in key}
    return texts | last_records


@pytest.mark.ci
def test_the_rebuilt_projection_equals_the_live_one(kafka, topic, name, diary, store, running, valkey_server) -> None:
    """The rebuild skips the unreadable record, as the live consumer did."""
    events = posts(30)
    kafka.send(topic, *events[:100])
    kafka.send_raw(topic, b"no event")
    kafka.send(topic, *events[100:])
    partitions = [(topic, number) for number in range(3)]
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        wait_until(lambda: sum(offset or 0 for offset in store.positions(partitions).values()) == len(events) + 1, "all taken")
        wait_until(lambda: store.read("article", []).has_seen_end(partitions), "the ends")
    with valkey_server.client() as client:
        live = contents(client, name, "2.1")
        assert rebuild(kafka.bootstrap_servers, [topic], store, type(diary)).records == len(events) + 1
        assert contents(client, name, "2.2") == live
        assert contents(client, name, "2.1") == {}
    assert store.live_generation().number == 2
    assert "rebuild" not in _groups(kafka)


@pytest.mark.ci
def test_rebuild_under_load_neither_loses_nor_repeats_an_event(kafka, topic, name, diary, store, running) -> None:
    events = posts(60)
    subjects = {event.subject for event in events}
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        for begin in range(0, len(events), 90):
            kafka.send(topic, *events[begin : begin + 90])
            rebuild(kafka.bootstrap_servers, [topic], store, type(diary))
        for subject in subjects:
            expected = [event.id for event in events if event.subject == subject]
            wait_until(lambda s=subject, e=expected: diary.events(s) == e, f"the events of {subject}")  # type: ignore[misc]
    assert store.live_generation().number == 1 + len(events) // 90


def test_generations_left_by_a_killed_rebuild_are_removed(kafka, name, valkey_server) -> None:
    """One rebuild died between the swap and deleting the former generation, and another while it was building."""
    store = ProjectionStore(connect(valkey_server.url), name)
    store.adopt()
    for article_id in ("7", "8"):
        store.merge("article", article_id, lambda _: Change({"events": ["former"]}))
    store.next_generation().swap()
    store.merge("article", "7", lambda _: Change({"events": ["live"]}))
    store.next_generation().merge("article", "7", lambda _: Change({"events": ["half"]}))
    stop = threading.Event()
    # The worker's component that rebuilds and cleans up.
    renewal = Renewal(kafka.bootstrap_servers, EMPTY_PROJECTION, store)
    thread = threading.Thread(target=renewal.run, args=(stop,))
    thread.start()
    with valkey_server.client() as client:
        wait_until(
            lambda: set(client.scan_iter(f"{name}:*", count=1000)) == {f"{name}:live", f"{name}:2.2:document:article:7"},
            "only the live generation to remain",
        )
    stop.set()
    thread.join(30)


@pytest.mark.ci
def test_a_rebuild_can_be_stopped_and_leaves_the_lock_free(kafka, topic, diary, store) -> None:
    kafka.send(topic, *posts(1))
    stop = threading.Event()
    stop.set()
    with pytest.raises(RebuildFailed, match="asked to stop"):
        rebuild(kafka.bootstrap_servers, [topic], store, type(diary), stop)
    assert rebuild(kafka.bootstrap_servers, [topic], store, type(diary)).records == 12


def test_rebuild_that_runs_out_of_memory_deletes_its_partial_generation(
    kafka, topic, name, own_valkey, diary_in, monkeypatch
) -> None:
    monkeypatch.setattr("servicekit.projections.writing.EVICTION_WAIT_SECONDS", 0)
    store = diary_in(own_valkey).store
    store.adopt()
    store.merge("article", "7", lambda _: Change({"events": ["live"]}))
    kafka.send(topic, *posts(2))

    def filling(built: ProjectionStore):  # type: ignore[no-untyped-def]
        made = diary_in(own_valkey)
        made.store = built
        made.before = lambda envelope: client.config_set("maxmemory", "1mb")
        return made

    with own_valkey.client() as client:
        with pytest.raises(StoreFull, match="raise its maxmemory"):
            rebuild(kafka.bootstrap_servers, [topic], store, filling)
        assert set(client.scan_iter(f"{name}:*", count=1000)) == {f"{name}:live", f"{name}:2.1:document:article:7"}


@pytest.mark.ci
def test_rebuild_that_has_lost_its_lock_does_not_delete_the_next_rebuilds_data(
    kafka, topic, name, diary, store, valkey_server
) -> None:
    kafka.send(topic, *posts(30))

    def filling(built: ProjectionStore):  # type: ignore[no-untyped-def]
        made = type(diary)(built)
        made.before = lambda envelope: client.set(f"{name}:rebuild", "another")  # Another rebuild takes the lock.
        return made

    with valkey_server.client() as client:
        with pytest.raises(DependencyDown, match="lock"):
            rebuild(kafka.bootstrap_servers, [topic], store, filling)
        assert contents(client, name, "2.2")


def test_an_empty_log_gives_an_empty_projection(kafka, topic, diary, store) -> None:
    store.merge("article", "7", lambda document: None)
    assert rebuild(kafka.bootstrap_servers, [topic], store, type(diary)).records == 0
    assert store.read("article", []).has_seen_end([(topic, number) for number in range(3)])


@pytest.mark.ci
@pytest.mark.usefixtures("prompt_commits")
def test_rebuild_leaves_out_and_reports_the_records_that_were_dead_letters(kafka, topic, name, diary, store, running) -> None:
    """A record of another key, and an event whose effect fails: both projections are the same, and the rebuild names them."""
    history = History("100")
    first, poison, last = history.create(), history.update(), history.update()
    kafka.send(topic, first, poison)
    kafka.send_raw(topic, encode(history.update()), key=b"101")
    kafka.send(topic, last)

    def fail(envelope: Envelope) -> None:
        if envelope.id == poison.id:
            raise ValueError("a defect")

    def failing(built: ProjectionStore):  # type: ignore[no-untyped-def]
        made = type(diary)(built)
        made.before = fail
        return made

    diary.before = fail
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        wait_until(lambda: kafka.committed(name) == kafka.ends(topic), "all taken")
    assert diary.events("100") == [first.id, last.id]
    found = rebuild(kafka.bootstrap_servers, [topic], store, failing)
    assert diary.events("100") == [first.id, last.id]
    assert found.records == 4
    reasons = sorted(text.partition(": ")[2] for text in found.left_out)
    assert reasons == ["it has no effect: ValueError('a defect')", "subject: it is '100', the record's key is b'101'"]


def test_failed_rebuild_leaves_the_live_projection_unchanged(kafka, topic, name, diary, store, running) -> None:
    events = posts(2)
    kafka.send(topic, *events)
    with running(GroupConsumer(kafka.bootstrap_servers, name, [topic], diary)):
        wait_until(lambda: diary.has_all(events), "the effects")

    class Broken(type(diary)):  # type: ignore[misc]
        def apply(self, step, envelope):  # type: ignore[no-untyped-def]
            raise ValueError("a defect")

    with pytest.raises(RebuildFailed, match=r"20 events in a row had no effect.*a defect"):
        rebuild(kafka.bootstrap_servers, [topic], store, Broken)
    with pytest.raises(RebuildFailed, match="there is no topic"):
        rebuild(kafka.bootstrap_servers, [f"{topic}-unheard"], store, type(diary))
    assert store.live_generation().number == 1
    assert diary.has_all(events)


def mark(kafka, topic: str, mark_type: str, source: str = "one", *, run: str = "1", minute: int = 0) -> dict:
    """Write a mark of the service `source` to all three partitions, and return its offsets. `run` identifies the republish."""
    made = marks.make(mark_type, source, datetime(2026, 3, 1, 0, minute, tzinfo=UTC), run=run, reason="it was lost")
    return marks.write(Producer({"bootstrap.servers": kafka.bootstrap_servers}), [(topic, number) for number in range(3)], made)


def cut(kafka, offsets: dict) -> None:
    """Delete the records before these offsets."""
    for future in kafka.admin.delete_records(
        [TopicPartition(*partition, offset) for partition, offset in offsets.items()]
    ).values():
        future.result(30)


def test_rebuild_rejects_a_log_whose_first_records_were_deleted(kafka, topic, diary, store) -> None:
    """This happens with Kafka's default retention of a week."""
    diary.store.merge("article", "7", lambda document: Change({"events": ["old"]}))
    for _ in range(6):
        kafka.send_raw(topic, b"{}", partition=0)
    cut(kafka, {(topic, 0): 5})
    with pytest.raises(RebuildFailed, match=f"{topic}-0 begins at offset 5.*board republish"):
        rebuild(kafka.bootstrap_servers, [topic], store, type(diary))
    assert diary.events("7") == ["old"]


@pytest.mark.ci
def test_truncated_log_is_accepted_once_every_source_has_republished(kafka, topic, diary, store, monkeypatch) -> None:
    monkeypatch.setitem(SOURCES, topic, ("one", "other"))  # Two services publish to this topic.
    events = posts(3)
    kafka.send(topic, *events)
    begins = mark(kafka, topic, marks.BEGAN)
    mark(kafka, topic, marks.BEGAN, "other")
    kafka.send(topic, *events)
    mark(kafka, topic, marks.ENDED)
    # This mark ends another republish, whose BEGAN is not in the log, so it does not count.
    mark(kafka, topic, marks.ENDED, "other", run="2")
    cut(kafka, begins)
    assert safe_cuts(kafka.bootstrap_servers, [topic]) == {}  # The offsets before which no record is needed.
    with pytest.raises(RebuildFailed, match="begins at offset"):
        rebuild(kafka.bootstrap_servers, [topic], store, type(diary))
    mark(kafka, topic, marks.ENDED, "other")
    assert safe_cuts(kafka.bootstrap_servers, [topic]) == begins
    assert rebuild(kafka.bootstrap_servers, [topic], store, type(diary)).left_out == []
    assert diary.has_all(events)


@pytest.mark.ci
def test_incomplete_mark_blocks_a_rebuild_until_a_later_republish_has_ended(kafka, topic, diary, store) -> None:
    mark(kafka, topic, marks.BEGAN)
    mark(kafka, topic, marks.INCOMPLETE, minute=1)
    mark(kafka, topic, marks.ENDED)
    with pytest.raises(RebuildFailed, match="does not have the state of one: it was lost"):
        rebuild(kafka.bootstrap_servers, [topic], store, type(diary), is_republished=True)
    mark(kafka, topic, marks.BEGAN, run="2", minute=2)
    mark(kafka, topic, marks.ENDED, run="2", minute=2)
    # This loss was noticed before the second republish, and only its mark was written late.
    mark(kafka, topic, marks.INCOMPLETE, minute=1)
    rebuild(kafka.bootstrap_servers, [topic], store, type(diary))
    assert store.live_generation().number == 2


@pytest.mark.ci
def test_log_that_went_back_replaces_nothing_until_every_publisher_has_answered_the_last_doubt(
    kafka, topic, diary, store, valkey_server, *, settings, monkeypatch
) -> None:
    settings.VALKEY_URL = valkey_server.url
    monkeypatch.setitem(SOURCES, topic, sources := (f"{topic}/one", f"{topic}/other"))
    partitions, attempt = [(topic, 0)], partial(rebuild, kafka.bootstrap_servers, [topic], store, type(diary))

    def go_back() -> None:
        store.prepare_rewind(None, Mock())

    def refuses(cause: str, **options) -> None:
        with pytest.raises(RebuildFailed, match=cause):
            attempt(**options)
        assert (diary.events("7"), store.read("article", []).lag_ms(partitions)) == (["deleted"], None)

    def answer(source: str) -> None:
        log_checks.answer(source, log_checks.pending(source))

    store.merge("article", "7", lambda _: Change({"events": ["deleted"]}))
    store.mark_ends(partitions)
    go_back()
    refuses("has not yet found it complete")
    answer(sources[0])
    outdated = log_checks.pending(sources[1])
    refuses("/other has not yet")
    go_back()
    refuses("has not yet")
    answer(sources[0])
    log_checks.answer(sources[1], outdated)  # That examination began before the log went back again.
    refuses("/other has not yet")
    answer(sources[1])
    kafka.send(topic, *posts(1))
    refuses("went back meanwhile", progress=lambda done, total: go_back())
    refuses("has not yet")
    for source in sources:
        answer(source)
    attempt()
    assert store.doubt() is None and store.read("article", []).lag_ms(partitions) is not None


@pytest.mark.ci
def test_rebuild_rejects_a_log_that_contradicts_the_live_projections_positions_or_topic_id(kafka, topic, diary, store) -> None:
    """This check is needed because a lost log gets no mark while the publishing service's worker is down."""
    store.begin([(topic, 0)])
    store.skip(Step(topic, 0, 0, 7))  # The projection's offset in partition 0 is now 7, but the log is empty.
    with pytest.raises(RebuildFailed, match="ends at offset 0, and the projection has read it up to 7"):
        rebuild(kafka.bootstrap_servers, [topic], store, type(diary))
    store.note(Note.TOPIC_IDS, {topic: "a former id"})  # The stored topic id differs from the broker's.
    watch = topic_watch.TopicWatch(Topics(kafka.bootstrap_servers, "test"), [(topic, number) for number in range(3)], store)
    for _ in ("before the worker has noticed it", "afterwards"):
        with pytest.raises(RebuildFailed, match="has replaced a former topic"):
            rebuild(kafka.bootstrap_servers, [topic], store, type(diary))
        watch.check()
    mark(kafka, topic, marks.BEGAN)
    mark(kafka, topic, marks.ENDED)
    rebuild(kafka.bootstrap_servers, [topic], store, type(diary))
    assert store.live_generation().number == 2


@pytest.mark.ci
def test_second_concurrent_rebuild_is_rejected(kafka, topic, diary, store) -> None:
    kafka.send(topic, *posts(2))
    refused = []

    def make(built: ProjectionStore):  # type: ignore[no-untyped-def]
        with pytest.raises(RebuildFailed, match="another rebuild") as caught:
            rebuild(kafka.bootstrap_servers, [topic], store, type(diary))
        refused.append(caught.value)
        return type(diary)(built)

    assert rebuild(kafka.bootstrap_servers, [topic], store, make).records == 24
    assert len(refused) == 1
    assert rebuild(kafka.bootstrap_servers, [topic], store, type(diary)).records == 24


def _groups(kafka) -> set[str]:  # type: ignore[no-untyped-def]
    return {group.group_id for group in kafka.admin.list_consumer_groups().result(30).valid}


def test_rebuild_that_loses_its_lock_after_filling_keeps_the_live_generation(
    kafka, topic, name, diary, store, valkey_server, monkeypatch
) -> None:
    store.merge("article", "7", lambda _: Change({"events": ["live"]}))
    with valkey_server.client() as client:
        monkeypatch.setattr(
            "servicekit.projections.rebuild.require_complete", lambda *_: client.set(f"{name}:rebuild", "another")
        )
        with pytest.raises(DependencyDown, match="lock"):
            rebuild(kafka.bootstrap_servers, [topic], store, type(diary))
    assert store.documents("article", ["7"]) == [{"events": ["live"]}]


def test_a_clean_up_that_has_lost_its_lock_keeps_the_next_rebuilds_generation(name, store, valkey_server) -> None:
    with valkey_server.client() as client, store.rebuild_lock(60) as lock:
        client.set(f"{name}:rebuild", "another")
        building = store.next_generation()
        building.merge("article", "7", lambda _: Change({"events": ["new"]}))
        for clean_up in (store.clear_others, store.next_generation, building.clear):
            with pytest.raises(DependencyDown, match="lock"):
                clean_up(lock)
    assert building.documents("article", ["7"]) == [{"events": ["new"]}]


@pytest.mark.ci
@pytest.mark.parametrize(
    ("messages", "cause"),
    [([], "nothing came for"), ([Message(error=KafkaError(KafkaError.OFFSET_OUT_OF_RANGE))], "OFFSET_OUT_OF_RANGE")],
    ids=["silence", "error"],
)
def test_rebuild_that_cannot_read_the_log_keeps_the_live_projection(
    kafka, topic, diary, store, monkeypatch, messages, cause
) -> None:
    def read(consumer, seconds):
        monkeypatch.setattr("servicekit.consuming.rebuild.TIMEOUT_SECONDS", -1)
        return messages

    store.merge("article", "7", lambda _: Change({"events": ["live"]}))
    kafka.send(topic, *posts())
    monkeypatch.setattr("servicekit.consuming.rebuild.read", read)
    with pytest.raises((RebuildFailed, KafkaException), match=cause):
        rebuild(kafka.bootstrap_servers, [topic], store, type(diary))
    assert diary.events("7") == ["live"]


def test_renewal_retries_with_growing_pauses_until_a_newer_release_takes_over(monkeypatch, caplog) -> None:
    errors = [RebuildFailed("a gap"), DependencyDown("no Valkey"), KafkaException("no broker"), NewerShape()]
    monkeypatch.setattr(rebuild_module, "rebuild", Mock(side_effect=errors))
    monkeypatch.setattr(rebuild_module, "RETRY_SECONDS", (1, 2))
    renewal = Renewal("", EMPTY_PROJECTION, Mock(is_current=lambda: False))
    stop = Mock(is_set=lambda: False)
    renewal.run(stop)
    assert [call.args for call in stop.wait.call_args_list] == [(1,), (2,), (2,), ()]
    assert "still has an older shape: a gap" in caplog.text
    assert renewal.problem() is None


def test_renewal_that_is_stopped_logs_no_error(monkeypatch, caplog) -> None:
    def stopped(servers, topics, store, make, stop):
        stop.set()
        raise RebuildFailed("it was asked to stop")

    monkeypatch.setattr(rebuild_module, "rebuild", stopped)
    Renewal("", EMPTY_PROJECTION, Mock(is_current=lambda: False)).run(threading.Event())
    assert "asked to stop" not in caplog.text


def test_starting_worker_keeps_the_generation_of_a_running_rebuild(store) -> None:
    store.adopt()
    with store.rebuild_lock(60):
        building = store.next_generation()
        building.merge("article", "7", lambda _: Change({"events": ["new"]}))
        Renewal("", EMPTY_PROJECTION, store).run(Mock(is_set=Mock(side_effect=[False, True])))
    assert building.documents("article", ["7"]) == [{"events": ["new"]}]
