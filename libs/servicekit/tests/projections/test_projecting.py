"""Tests how `Projecting` hands events to a real Valkey, also when their offsets have gaps.

A `Step` moves a partition's position (its next offset). A document's address is where in Kafka its last event is.
"""

import inspect
from dataclasses import replace
from pathlib import Path

import pytest
from event_histories import posts
from redis import Redis
from servicekit.consuming import ConsumerGroup, Step
from servicekit.projections import Change, DocumentProjection, ProjectionStore, projecting

PARTITION = ("events", 0)


def event_at(offset, subject):
    return replace(posts(1)[0], subject=subject, topic="events", partition=0, offset=offset)


def bound_to(store, handler=lambda document, event: {"id": event.id}):
    store.begin([PARTITION])
    return DocumentProjection(2, {posts(1)[0].type: handler}, Change, group=ConsumerGroup("test", ["events"])).into(store)


def addresses(store, *subjects):
    return [found.event for found in store.read("article", subjects).found]


def test_a_store_cannot_override_apply(store) -> None:
    class Auditing(ProjectionStore):
        def apply(self, *arguments):
            pass

    class Wrapper:
        writer, apply = store.writer, Auditing.apply

    projection = DocumentProjection(2, {}, Change, group=ConsumerGroup("test", ["article-topic"]))
    store.apply = print
    for overriding in (Auditing(Redis(port=1), "test", 2), Wrapper(), store):
        with pytest.raises(TypeError, match=r"must not override `apply`.* move the code into the handlers"):
            projection.into(overriding)


@pytest.mark.parametrize("offset", [8, None])
def test_step_may_begin_with_a_gap(store, offset) -> None:
    bound_to(store).apply(Step(*PARTITION, 0, 9), event_at(offset, "7"))
    assert addresses(store, "7") == [(*PARTITION, 8)]
    assert store.positions([PARTITION]) == {PARTITION: 9}


def test_events_of_a_batch_need_not_be_consecutive(store) -> None:
    bound_to(store).apply_all([Step(*PARTITION, 0, 9)], [event_at(2, "7"), event_at(5, "8")])
    assert addresses(store, "7", "8") == [(*PARTITION, 2), (*PARTITION, 5)]
    assert store.positions([PARTITION]) == {PARTITION: 9}


def test_one_event_and_a_batch_reach_the_handler_by_the_same_path(store) -> None:
    paths = []

    def note_path(document, event):
        frames = [frame for frame in inspect.stack(0) if Path(frame.filename).parent == Path(projecting.__file__).parent]
        paths.append([(Path(frame.filename).name, frame.function) for frame in frames[:-1]])  # Without the entry point.
        return {"id": event.id}

    projection = bound_to(store, note_path)
    projection.apply(Step(*PARTITION, 0, 1), event_at(0, "7"))
    projection.apply_all([Step(*PARTITION, 1, 3)], [event_at(1, "8"), event_at(2, "9")])
    assert paths == [paths[0]] * 3
    assert {file for file, _ in paths[0]} == {"projecting.py", "writing.py"}
