"""Lays out the events of a drill (failure experiment) as timelines: tables with a column for each lane and a row for each moment.

The events are those of `board_lessons.events`, as the steps of a run carry them. A table needs no coordinates, so its labels wrap
and never overlap, at any width and in any language.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Any

from board_lessons.events import FAULTS, PERIODS, ROLES, Kind, Role
from board_lessons.text import Text

SAME_MOMENT_SECONDS = 0.02  # Events that are closer share a row.
LONG_SECONDS = 2.0  # A row that lasts this long is higher, and says how long it lasts.
Json = dict[str, Any]
LaneKey = tuple[str, str]  # A role and a name.


@dataclass(frozen=True)
class Mark:
    kind: str
    label: str
    count: int | None = None


@dataclass
class Cell:
    """One lane at one moment. `period` is its state, which `begins` in this row or continues from the row above."""

    period: Mark | None = None
    begins: bool = False
    marks: list[Mark] = field(default_factory=list)


@dataclass
class Row:
    seconds: float
    cells: dict[LaneKey, Cell]
    lasts: float | None = None  # The seconds until the next row, if they are at least LONG_SECONDS.


@dataclass(frozen=True)
class Timeline:
    caption: str
    lanes: list[tuple[Text, str]]  # The role and the name of each.
    rows: list[Row]


def timelines(steps: Iterable[Json], language: str) -> list[Timeline]:
    """Return a timeline for each caption among the steps' events. Events that this release does not know are skipped."""
    charts: dict[str, list[Json]] = {}
    for step in steps:
        for event in step.get("events", ()):
            if event["role"] in ROLES and event["kind"] in list(Kind):
                caption, label = (event.get(name, {}).get(language, "") for name in ("chart", "label"))
                charts.setdefault(caption, []).append(event | {"label": label})
    return [timeline for caption, events in charts.items() if (timeline := _timeline(caption, events)).rows]


def _timeline(caption: str, events: Sequence[Json]) -> Timeline:
    lanes = sorted({_lane(event) for event in events}, key=_lane_order)
    in_order = sorted(events, key=lambda event: event["seconds"])
    counts = [event for event in in_order if "count" in event]
    changes = [event for event in in_order if "count" not in event]
    rows = list(_rows(lanes, changes))
    for row, following in pairwise(rows):
        seconds = following.seconds - row.seconds
        if seconds >= LONG_SECONDS:
            row.lasts = seconds
    if rows:
        _add_counts(rows, counts)
    headings = [(ROLES[Role(role)], name) for role, name in lanes]
    return Timeline(caption, headings, rows)


def _lane_order(lane: LaneKey) -> tuple[int, str]:
    role, name = lane
    return list(Role).index(Role(role)), name


def _lane(event: Json) -> LaneKey:
    return event["role"], event["lane"]


def _moments(events: Iterable[Json]) -> list[list[Json]]:
    moments: list[list[Json]] = []
    for event in events:
        if not moments or not _belongs_to(moments[-1], event):
            moments.append([])
        moments[-1].append(event)
    return moments


def _belongs_to(moment: Sequence[Json], event: Json) -> bool:
    """The start and the end of a kill or a pause begin a row, or what happened just before would seem to be their effect."""
    caused = (Kind.DOWN, Kind.PAUSED)
    companions = caused if event["label"] else (*caused, Kind.NOTE)  # The end of each has a note, such as "resumed".
    if event["kind"] in caused and any(other["kind"] not in companions for other in moment):
        return False
    return bool(event["seconds"] - moment[0]["seconds"] <= SAME_MOMENT_SECONDS)


def _rows(lanes: Sequence[LaneKey], events: Iterable[Json]) -> Iterator[Row]:
    """Yield a row for each moment at which something visible happens."""
    periods: dict[LaneKey, dict[str, str]] = {lane: {} for lane in lanes}  # The label of each kind; empty if it has ended.
    above = {lane: Cell() for lane in lanes}
    for moment in _moments(events):
        cells = {lane: Cell() for lane in lanes}
        for event in moment:
            if event["kind"] in PERIODS:
                periods[_lane(event)][event["kind"]] = event["label"]
            else:
                cells[_lane(event)].marks.append(Mark(event["kind"], event["label"]))
        for lane, cell in cells.items():
            cell.period = _shown(periods[lane])
            cell.begins = cell.period != above[lane].period
        if any(cell.begins or cell.marks for cell in cells.values()):
            above = cells
            yield Row(max(0.0, moment[0]["seconds"]), cells)


def _shown(periods: dict[str, str]) -> Mark | None:
    """Return the most severe of a lane's periods. A fault hides the role, but not that the broker is out of the ISR."""
    kind = next((kind for kind in PERIODS if periods.get(kind)), None)
    if kind is None:
        return None
    also = periods.get(Kind.WAITING) if kind in FAULTS else None
    return Mark(kind, f"{periods[kind]}, {also}" if also else periods[kind])


def _add_counts(rows: Sequence[Row], events: Iterable[Json]) -> None:
    """Add each count to the row during which it was counted. A 0 means something only in a row that lasts long."""
    for event in events:
        row = next((row for row in reversed(rows) if row.seconds <= event["seconds"] + SAME_MOMENT_SECONDS), rows[0])
        if not event["count"] and row.lasts is None:
            continue
        marks, mark = row.cells[_lane(event)].marks, Mark(event["kind"], event["label"], event["count"])
        for index, other in enumerate(marks):
            if other.count is not None and other.kind == mark.kind:
                marks[index] = replace(other, count=other.count + event["count"])
                break
        else:
            marks.append(mark)
