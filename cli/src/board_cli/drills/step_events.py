"""Derives the events of a drill's timeline from the steps that it reports, so that the text and the picture cannot disagree."""

import re
from collections.abc import Callable, Mapping
from typing import Any

from board_lessons.drill import ORDERS, TASKS
from board_lessons.events import Event, Kind, Lane, Role
from board_lessons.text import Text

from board_cli.drills import labels, texts
from board_cli.drills.labels import filled, plain
from board_cli.drills.observers import broker_lane
from board_cli.drills.tail import Record
from board_cli.drills.worker import TRANSACTIONAL_ID
from board_cli.services import GROUPS

ARTICLE, CLIENT, WORKER = (Lane(Role.PRODUCER, name) for name in ("article", "client", TRANSACTIONAL_ID))
ORDERS_LOG, QUEUE = Lane(Role.PARTITION, f"{ORDERS}-0"), Lane(Role.TOPIC, TASKS)
BROKER_NAME = re.compile(r"broker-(\d+)")
Values = Mapping[str, Any]


def broker_id_of(name: object) -> int | None:
    """Return the id of the broker with this process name, or None for another process."""
    found = BROKER_NAME.fullmatch(str(name))
    return int(found[1]) if found else None


def lane_of(name: str) -> Lane:
    """Return the lane of a process. A service's worker is drawn as its consumer group."""
    if (broker_id := broker_id_of(name)) is not None:
        return broker_lane(broker_id)
    if (service := re.sub(r"[ -]worker$", "", name)) in GROUPS:
        return Lane(Role.GROUP, service)
    return WORKER if name == TRANSACTIONAL_ID else Lane(Role.CONSUMER, name)


def partition_lane(topic: str, index: int) -> Lane:
    return Lane(Role.PARTITION, f"{topic}-{index}")


def stored(record: Record, label: Text, lane: Lane | None = None) -> Event:
    """Return the mark of a record with its offset, at the time when its producer sent it."""
    with_offset = Text(f"{label.ko} @{record.offset}", f"{label.en} @{record.offset}")
    return Event(lane or partition_lane(*record.place), Kind.RECORD, with_offset, at=record.written)


def of_step(text: Text, values: Values) -> list[Event]:
    """Return the events that a step stands for. Most steps have none."""
    return _EVENTS[text](values) if text in _EVENTS else []


def _mark(lane: Callable[[Values], Lane], kind: Kind, label: Text) -> Callable[[Values], list[Event]]:
    return lambda values: [Event(lane(values), kind, filled(label, **values))]


def _process(values: Values) -> Lane:
    return lane_of(values["name"])


def _broker(values: Values) -> Lane:
    return broker_lane(values["broker"])


def _group(values: Values) -> Lane:
    return Lane(Role.GROUP, values["group"])


def _partition(values: Values) -> Lane:
    return Lane(Role.PARTITION, values["partition"])


def _terminated(values: Values) -> list[Event]:
    lane = _process(values)
    # A broker is restarted at once, and no step says when. The snapshots show for how long it is offline.
    return [Event(lane, Kind.NOTE, labels.SHUTS_DOWN) if lane.role == Role.BROKER else Event(lane, Kind.DOWN, labels.STOPPED)]


def _answered(kind: Kind, label: Text) -> Callable[[Values], list[Event]]:
    def events(values: Values) -> list[Event]:
        lane = Lane(Role.PRODUCER, f"acks={values.get('acks', 0)}")
        return [Event(lane, Kind.WAITING), Event(lane, kind, filled(label, **values))]

    return events


def _reader_saw(values: Values) -> list[Event]:
    lane = Lane(Role.CONSUMER, values["isolation"])
    return [
        Event(lane, Kind.NOTE, labels.NOTHING) if values["values"] == "–" else Event(lane, Kind.READ, plain(values["values"]))
    ]


def _task_step(values: Values) -> list[Event]:
    delivery = [Event(_process(values), Kind.READ, filled(labels.DELIVERY, **values))] if values["step"] == 1 else []
    return [*delivery, Event(_process(values), Kind.NOTE, filled(labels.STEP, **values))]


_EVENTS: dict[Text, Callable[[Values], list[Event]]] = {
    texts.KILL: _mark(_process, Kind.DOWN, labels.KILLED),
    texts.TERMINATE: _terminated,
    texts.SUSPEND: _mark(_process, Kind.PAUSED, labels.PAUSED),
    texts.RESUME: lambda values: [Event(_process(values), Kind.PAUSED), Event(_process(values), Kind.NOTE, labels.RESUMED)],
    texts.START: lambda values: [Event(_process(values), Kind.DOWN), Event(_process(values), Kind.NOTE, labels.STARTED)],
    texts.TO_KAFKA: _mark(_process, Kind.NOTE, plain("Apache Kafka")),
    texts.BACK_FROM_KAFKA: _mark(_process, Kind.NOTE, plain("tinykraft")),
    texts.ADD_BROKER: _mark(_broker, Kind.NOTE, labels.STARTED),
    texts.REBALANCE: _mark(_broker, Kind.NOTE, labels.REASSIGNMENT),
    texts.REMOVE_BROKER: _mark(_broker, Kind.NOTE, labels.REMOVAL),
    texts.POST_IN_THE_LOG: lambda values: [stored(values["record"], labels.POST)],
    texts.GROUP_HAS_READ: _mark(_group, Kind.READ, labels.READ_AFTER),
    texts.GROUP_LAG: _mark(_group, Kind.NOTE, labels.LAG),
    texts.GROUP_HAS_READ_POSTS: _mark(_group, Kind.READ, labels.POSTS),
    texts.GROUP_STANDS: lambda values: [
        Event(_partition(values), Kind.NOTE, filled(labels.COMMITTED, offset=values["committed"]))
    ],
    texts.NEWCOMER_BEGINS: _mark(_partition, Kind.READ, labels.NEWCOMER),
    texts.GROUP_CONTINUES: _mark(_partition, Kind.READ, labels.CONTINUES),
    texts.ADDRESSES_LEARNED: _mark(_broker, Kind.NOTE, labels.NAMES_BROKERS),
    texts.WRITTEN: lambda values: [
        Event(CLIENT, Kind.WRITE, labels.RECORD),
        Event(broker_lane(values["leader"]), Kind.RECORD, labels.RECORD),
    ],
    texts.RECORD_WRITTEN: lambda _: [Event(CLIENT, Kind.DONE, labels.ACKNOWLEDGED)],
    texts.COPY_FOUND: _mark(_broker, Kind.RECORD, labels.HAS_COPY),
    texts.NOT_WAITED: _answered(Kind.DONE, labels.DOES_NOT_WAIT),
    texts.ACKNOWLEDGED: _answered(Kind.DONE, labels.SECONDS),
    texts.NOT_ACKNOWLEDGED: _answered(Kind.FAILED, labels.NO_ANSWER),
    texts.ORDERS_WRITTEN: lambda values: [
        Event(WORKER, Kind.WRITE, plain(values["orders"])),
        Event(ORDERS_LOG, Kind.WAITING, labels.OPEN),
        Event(ORDERS_LOG, Kind.RECORD, plain(values["orders"])),
    ],
    texts.PLAIN_WRITTEN: lambda values: [
        Event(CLIENT, Kind.WRITE, plain(values["value"])),
        Event(ORDERS_LOG, Kind.RECORD, plain(values["value"])),
    ],
    texts.STABLE: lambda values: [Event(ORDERS_LOG, Kind.WAITING, labels.OPEN if values["stable"] < values["end"] else None)],
    texts.WORKER_REPLACED: lambda _: [Event(WORKER, Kind.DOWN), Event(WORKER, Kind.NOTE, labels.NEW_WORKER)],
    texts.ORDERS_COMMITTED: lambda values: [
        Event(WORKER, Kind.WRITE, plain(values["orders"])),
        Event(WORKER, Kind.DONE, labels.COMMIT),
        Event(ORDERS_LOG, Kind.RECORD, plain(values["orders"])),
    ],
    texts.READER_SAW: _reader_saw,
    texts.TASK_SENT: lambda _: [Event(QUEUE, Kind.RECORD, labels.TASK)],
    texts.TASK_STEP: _task_step,
}
