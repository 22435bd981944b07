"""Carries the metrics of a server's forked processes to their parent at each scrape, so that one port serves the sums."""

import threading
from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import suppress
from multiprocessing.connection import Connection
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from prometheus_client import Metric

TIMEOUT_SECONDS = 1.0
# A sum of these would mean nothing, so the parent's value stands for all.
NOT_SUMMED = frozenset({"board_source_up", "process_start_time_seconds"})


class ChildMetrics:
    """The parent's end of the pipe to one child."""

    def __init__(self, pipe: Connection) -> None:
        self._pipe = pipe
        self._is_asked = False
        self._latest: list[Metric] = []

    def collect(self) -> "list[Metric]":
        """If the child does not answer in time, return its previous metrics, because a counter must never fall."""
        with suppress(EOFError, OSError):
            if not self._is_asked:
                self._pipe.send(None)
                self._is_asked = True
            if self._pipe.poll(TIMEOUT_SECONDS):
                self._latest = self._pipe.recv()
                self._is_asked = False
        return self._latest


known: list[ChildMetrics] = []  # The children of this process.


def answer_parent(pipe: Connection, collect: "Callable[[], Iterable[Metric]]") -> None:
    """In a child, answer `ChildMetrics.collect` in a thread until the process ends."""

    def run() -> None:
        with suppress(EOFError, OSError):
            while True:
                pipe.recv()
                pipe.send(list(collect()))

    threading.Thread(target=run, name="metrics", daemon=True).start()


def add_to(metric: "Metric", others: "Iterable[Metric]") -> None:
    """Add the samples of those other metrics that have the same name."""
    parts = [other for other in others if other.name == metric.name]
    if not parts or metric.name in NOT_SUMMED:
        return
    sums: dict[tuple[str, frozenset[tuple[str, str]]], float] = defaultdict(float)
    for part in (metric, *parts):
        for sample in part.samples:
            sums[sample.name, frozenset(sample.labels.items())] += sample.value
    metric.samples = []
    for (name, labels), value in sums.items():
        metric.add_sample(name, dict(labels), value)
