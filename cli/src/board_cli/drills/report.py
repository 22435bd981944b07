"""The report of the latest drill (failure experiment), which the web pages follow: JSON lines for its start, steps and end.

The events of its timeline have lines of their own, because they also happen between steps.
"""

import contextlib
import json
import secrets
import time
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from board_lessons.events import Event
from board_lessons.text import LANGUAGES, Text

from board_cli.files import write_atomically

STEPS_MAX = 200  # Steps beyond this number are not written to the report.
EVENTS_MAX = 500  # The timeline ends after this many events.
PROBLEM_CHARACTERS_MAX = 2000


@dataclass(frozen=True)
class Run:
    id: str
    name: str
    by: str  # The account that started it on a web page, or empty if it was started in a shell.
    replicas: int  # The replication factor of the topic under test.
    began: str
    state: str = "running"  # running | finished | failed
    # Each step has its seconds since the start of the run, its text in each language, and optionally `events`:
    # those that were drawn from this step until the next.
    steps: list[dict[str, Any]] = field(default_factory=list)
    outcome: dict[str, Any] | None = None  # The fields of the drill's `Outcome`.
    problem: str | None = None


class Report:
    """Appends the steps and the result to a report that `begin` has created."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._began = time.monotonic()
        self._steps = self._events = 0
        self._stopped_at: float | None = None

    def now(self) -> float:
        """Return the time that new steps and events get, by time.monotonic()."""
        return time.monotonic() if self._stopped_at is None else self._stopped_at

    @contextlib.contextmanager
    def stopped_clock(self) -> Iterator[None]:
        """Keep `now` constant during the block, in which no event may have a time of its own."""
        self._stopped_at = time.monotonic()
        try:
            yield
        finally:
            self._stopped_at = None

    def step(self, text: Text, **values: object) -> None:
        self._steps += 1
        if self._steps <= STEPS_MAX:
            seconds = round(self.now() - self._began, 1)
            self._add({"seconds": seconds} | {language: text.of(language, **values) for language in LANGUAGES})

    def draw(self, events: Sequence[Event]) -> None:
        """Append the events of one moment, all or none of them."""
        self._events += len(events)
        if events and self._events <= EVENTS_MAX:
            seconds, now = self.now() - self._began, time.time()
            self._add({"events": [_fields(event, seconds - now + (event.at or now)) for event in events]})

    def finish(self, outcome: dict[str, Any]) -> None:
        self._add({"state": "finished", "outcome": outcome})

    def fail(self, problem: str) -> None:
        self._add({"state": "failed", "problem": problem[:PROBLEM_CHARACTERS_MAX]})

    def _add(self, line: dict[str, Any]) -> None:
        """Append a line. Errors are ignored, because a full disk must not keep the drill from restoring processes."""
        with contextlib.suppress(OSError), self._path.open("a", encoding="utf-8") as file:
            file.write(json.dumps(line) + "\n")


def _fields(event: Event, seconds: float) -> dict[str, Any]:
    fields = {"seconds": round(seconds, 3), "role": event.lane.role, "lane": event.lane.name, "kind": event.kind}
    texts = {name: asdict(text) for name, text in (("label", event.label), ("chart", event.chart)) if text is not None}
    return fields | texts | ({} if event.count is None else {"count": event.count})


def begin(path: Path, name: str, *, by: str, replicas: int) -> None:
    """Replace the report of the previous run."""
    run = Run(secrets.token_hex(8), name, by, replicas, datetime.now(UTC).isoformat(timespec="seconds"))
    write_atomically(path, json.dumps(asdict(run)) + "\n")


def read(path: Path) -> Run | None:
    """Return the latest run, or None if there is none or the file is damaged."""
    try:
        head, *lines = [json.loads(line) for line in path.read_text("utf-8").split("\n")[:-1]]  # Skips an unfinished last line.
        run = Run(**head)
        events: list[dict[str, Any]] = []
        for line in lines:
            if "seconds" in line:
                run.steps.append(line)
            elif "events" in line:
                events += line["events"]
            else:  # The final state.
                run = replace(run, **line)
            if events and run.steps:  # Events before the first step are kept for it.
                run.steps[-1].setdefault("events", []).extend(events)
                events = []
    except (FileNotFoundError, ValueError, TypeError):
        return None
    return run
