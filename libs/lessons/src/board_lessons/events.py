"""The events of a drill (an experiment on the cluster): what it has measured, in the form from which a page draws a timeline."""

from dataclasses import dataclass
from enum import StrEnum

from board_lessons.text import Text


class Role(StrEnum):
    """What a lane stands for. Lanes are drawn in this order, which is the way that a record takes."""

    PRODUCER = "producer"
    TOPIC = "topic"
    PARTITION = "partition"
    BROKER = "broker"
    GROUP = "group"
    CONSUMER = "consumer"


ROLES = {
    Role.PRODUCER: Text("프로듀서", "producer"),
    Role.TOPIC: Text("토픽", "topic"),
    Role.PARTITION: Text("파티션", "partition"),
    Role.BROKER: Text("브로커", "broker"),
    Role.GROUP: Text("그룹", "group"),
    Role.CONSUMER: Text("컨슈머", "consumer"),
}


class Kind(StrEnum):
    """An event is a mark at one moment, or it begins or ends a period (PERIODS)."""

    WRITE = "write"
    RECORD = "record"  # A record is stored.
    READ = "read"
    DONE = "done"  # A write is acknowledged.
    FAILED = "failed"
    NOTE = "note"

    DOWN = "down"  # The drill has ended the process.
    PAUSED = "paused"
    OFFLINE = "offline"  # A broker refuses connections, or is fenced.
    WAITING = "waiting"  # Out of the ISR, idle, or blocked.
    LEADING = "leading"
    WORKING = "working"


FAULTS = (Kind.DOWN, Kind.PAUSED, Kind.OFFLINE)
PERIODS = (*FAULTS, Kind.WAITING, Kind.LEADING, Kind.WORKING)  # The most severe is first.


@dataclass(frozen=True)
class Lane:
    role: Role
    name: str


@dataclass(frozen=True)
class Event:
    """Something that happened in a lane. A period lasts until the next event of its kind there, and one without a label ends it.

    `count` is how often it has happened since the lane's last count. `at` is a Unix time, for an event that is reported late.
    `chart` is the caption of the timeline that it belongs to, if a drill has several.
    """

    lane: Lane
    kind: Kind
    label: Text | None = None
    count: int | None = None
    at: float | None = None
    chart: Text | None = None
