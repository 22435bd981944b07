"""Collects the events from which a page draws the timeline of a drill (failure experiment), and passes on only what is new."""

import threading
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from board_lessons.events import PERIODS, Event, Kind, Lane
from board_lessons.text import Text
from tinykraft_cluster.values import Cluster

COUNT_SECONDS = 2.0  # While nothing else happens, counters are read this often.
Observer = Callable[[Cluster], Iterable[Event]]  # Returns the periods that a snapshot shows.


@dataclass
class Counter:
    """Something that happens too often for a mark each. No increase is drawn as 0 only if `is_due`, that is, if one was due."""

    event: Event
    total: Callable[[], int]
    is_due: Callable[[], bool] = lambda: False
    drawn: int = 0


class Picture:
    """Any thread may draw."""

    def __init__(self, write: Callable[[Sequence[Event]], None]) -> None:
        self.chart: Text | None = None  # The caption of the events that follow. Another caption begins another timeline.
        self._write = write
        self._periods: dict[tuple[Text | None, Lane, Kind], Text | None] = {}
        self._observers: tuple[Observer, ...] = ()
        self._counters: tuple[Counter, ...] = ()
        self._counted_at = 0.0
        self._lock = threading.Lock()

    def follow(self, *observers: Observer, chart: Text | None = None) -> None:
        """From now on, draw what these observers find in each snapshot of the cluster."""
        self._observers, self.chart = observers, chart

    def see(self, snapshot: Cluster) -> None:
        self.draw(*(event for observer in self._observers for event in observer(snapshot)))

    def count(self, *counters: Counter) -> None:
        """From now on, draw the increases of these counters instead of the earlier ones."""
        with self._lock:
            self._write(self._counts())
            self._counters = counters

    def is_in(self, lane: Lane, kind: Kind) -> bool:
        """Return whether a period of this kind is open in the lane."""
        return self._periods.get((self.chart, lane, kind)) is not None

    def draw(self, *events: Event) -> None:
        """Write the events, except those that repeat a lane's state."""
        with self._lock:
            placed = [replace(event, chart=event.chart or self.chart) for event in events]
            fresh = [event for event in placed if self._is_fresh(event)]
            if fresh or time.time() - self._counted_at > COUNT_SECONDS:
                self._write([*self._counts(), *fresh])

    def _is_fresh(self, event: Event) -> bool:
        if event.kind not in PERIODS:
            return True
        key = event.chart, event.lane, event.kind
        has_lane = any(known[:2] == key[:2] for known in self._periods)
        before, self._periods[key] = self._periods.get(key), event.label
        return before != event.label or not has_lane  # The first event of a lane adds that lane, even if it is empty.

    def _counts(self) -> list[Event]:
        """Return the increases, dated at the start of their interval, so that they belong to the state that held during it."""
        since, self._counted_at = self._counted_at, time.time()
        events = []
        for counter in self._counters:
            increase = counter.total() - counter.drawn
            counter.drawn += increase
            if increase or counter.is_due():
                events.append(replace(counter.event, count=increase, at=since, chart=self.chart))
        return events
