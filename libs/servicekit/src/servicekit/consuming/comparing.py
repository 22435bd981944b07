"""Comparing a projection with its origins, and repairing what differs.

Each document is compared part by part with the origins' data; missing documents are found through the list of the first origin.
A run compares at most PAGES_MAX pages, and the next one continues where it stopped.

Invariants: a document is read before its origins are asked, so the origin is never older, unless the document is wrong. A part is
replaced only if it has not changed since the comparison: an event that arrives meanwhile wins. A part that is merely older than
its origin is left to the events, and counts as a difference if it is still older when the consumer has read the log to its end.
Nothing is repaired from an origin whose database was lost. Concurrent runs do no harm.
"""

import itertools
import json
import logging
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Any, Protocol
from urllib.parse import urljoin

from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.store import Change, Document, ProjectionStore, replace_document
from servicekit.envelope import format_time
from servicekit.outbox.faults import NOT_EXAMINED, Fault
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import Unavailable

log = logging.getLogger(__name__)
# One page is one request to each origin.
PAGE_SIZE = 50
# A round has two pages for each PAGE_SIZE aggregates: one of documents, one of the origin's list.
PAGES_MAX = 2000
# How often a page asks Valkey for more. SCAN counts all keys that it passes, also those of other kinds and services.
SCANS_MAX = 100
PAUSE_SECONDS = 0.02
# How long an event may be in flight: longer than a relay's lease.
EVENT_TIMEOUT_SECONDS = 10.0
POLL_SECONDS = 0.5
# A run ends early when more parts than this are waiting for their events.
LATE_MAX = 500
# How many differences a run names in the log, and how many characters of each value.
NAMED_MAX, TEXT_MAX = 20, 200
NOTE = "comparison"
# Each origin's data of an aggregate, by the origin's name; None when it has none with this id.
OwnerResponses = Mapping[str, dict[str, Any] | None]


@dataclass(frozen=True)
class OwnerEndpoint:
    """A list of another service that supports `?ids=`; `key` names the id in each item."""

    name: str
    url: str
    key: str


class Rules(Protocol):
    """A service's rules for its documents; each document is a dict of parts with separate versions."""

    def expected(self, document: Document | None, answers: OwnerResponses) -> Document:
        """The correct document for this data of the origins."""

    def version(self, part: Any) -> int:
        """The version of a document's part; 0 without the part."""

    def is_known(self, document: Document | None) -> bool:
        """Whether the projection has the aggregate itself."""

    def ends_before(self, item: dict[str, Any]) -> bool:
        """Whether the projection has neither this item of the first origin's list nor any later one."""

    def change(self, document: Document) -> Change:
        """The document with its places."""


@dataclass(frozen=True)
class Difference:
    """A part of a document that differs from its origin. Without a part: the document's places in the indexes."""

    aggregate_id: str
    part: str | None = None
    found: Any = None
    expected: Any = None

    def stands_in(self, document: Document | None) -> bool:
        """Whether the part is unchanged since the comparison."""
        return self.part is None or (document or {}).get(self.part) == self.found

    def repaired(self, document: Document | None) -> Document:
        """The document with the origin's data in place of the part."""
        others = {name: value for name, value in (document or {}).items() if name != self.part}
        return others if self.part is None or self.expected is None else {**others, self.part: self.expected}

    def __str__(self) -> str:
        if self.part is None:
            return f"{self.aggregate_id}: its places in the indexes"
        return f"{self.aggregate_id}: {self.part} was {_short(self.found)}, its origin says {_short(self.expected)}"


def _short(value: Any) -> str:
    """For the log: numbers and ids, without what people have written."""
    if isinstance(value, dict):
        value = {name: "…" if isinstance(one, str) and not name.endswith(("_id", "_at")) else one for name, one in value.items()}
    text = json.dumps(value, ensure_ascii=False)
    return text if len(text) <= TEXT_MAX else f"{text[:TEXT_MAX]}…"


@dataclass
class Report:
    """The result of a run."""

    began: str
    compared: int = 0
    repaired: int = 0
    # Parts whose events the consumer has not read yet.
    left_to_events: int = 0
    # Whether the run compared all documents and the origin's whole list; otherwise the next run continues.
    complete: bool = False
    problem: str | None = None


@dataclass
class Bookmark:
    """Where a run stopped: in the projection's documents, or in the list of the first origin."""

    in_origin: bool = False
    cursor: str | None = None


class Comparison:
    """One run."""

    def __init__(
        self,
        store: ProjectionStore,
        kind: str,
        rules: Rules,
        origins: Sequence[OwnerEndpoint],
        log_is_read: Callable[[], bool],
    ) -> None:
        """`kind`: of the documents. `log_is_read`: whether the projection has applied all events in the log."""
        self._store, self._kind, self._rules, self._origins = store, kind, rules, origins
        self._log_is_read = log_is_read
        self._neighbours = Neighbours(1)
        self._bookmark = Bookmark()
        # Parts that are older than their origin: their events may be in flight.
        self._late: list[Difference] = []
        # Whether the origins' databases have been asked about since their last answers.
        self._trusts_origins = False
        self._report = Report(format_time(datetime.now(UTC)))

    def run(self) -> Report:
        """Compare everything, or enough for one run. The report has any error, and the next run tries again."""
        report = self._report
        try:
            if not self._store.is_current():
                raise Unavailable("the projection has an older shape and is being rebuilt")
            self._bookmark = Bookmark(**(self._store.noted(NOTE) or {}).get("bookmark", {}))
            is_whole_round = self._bookmark == Bookmark()
            for _ in range(PAGES_MAX):
                self._compare(self._next_page())
                if self._bookmark == Bookmark():
                    report.complete = is_whole_round
                    # This was the rest of the last round. A whole round follows, as far as PAGES_MAX allows.
                    is_whole_round = True
                if report.complete or len(self._late) > LATE_MAX:
                    break
                time.sleep(PAUSE_SECONDS)
            self._settle()
        except (Unavailable, DependencyDown) as error:
            report.complete, report.problem = False, str(error)
        except Exception as error:
            # A bug, or an invalid document. The next run continues after it.
            log.exception("the comparison failed")
            report.complete, report.problem = False, repr(error)
        try:
            self._store.note(NOTE, {"bookmark": asdict(self._bookmark), "report": asdict(report)})
        except DependencyDown as error:
            report.problem = report.problem or str(error)
        log.log(logging.WARNING if report.problem else logging.INFO, "%s", describe(report))
        return report

    # Comparing.

    def _next_page(self) -> list[str]:
        """The next ids to compare. The bookmark moves first, so that no page can block all later runs."""
        if not self._bookmark.in_origin:
            ids, cursor = self._scan(self._bookmark.cursor)
            self._bookmark = Bookmark(in_origin=cursor is None, cursor=cursor)
            return ids
        query = {"cursor": self._bookmark.cursor} if self._bookmark.cursor else {}
        origin, self._bookmark = self._origins[0], Bookmark()
        answer = self._ask(origin, page_size=PAGE_SIZE, **query)
        items = list(itertools.takewhile(lambda item: not self._rules.ends_before(item), answer["items"]))
        cursor = answer["next_cursor"] if len(items) == len(answer["items"]) else None
        self._bookmark = Bookmark(in_origin=cursor is not None, cursor=cursor)
        ids = [item[origin.key] for item in items]
        documents = self._store.documents(self._kind, ids)
        return [one for one, document in zip(ids, documents, strict=True) if not self._rules.is_known(document)]

    def _scan(self, cursor: str | None) -> tuple[list[str], str | None]:
        """About a page of documents' ids, and the cursor behind them."""
        ids: list[str] = []
        for _ in range(SCANS_MAX):
            found, cursor = self._store.scan(self._kind, cursor, PAGE_SIZE)
            ids += found
            if cursor is None or len(ids) >= PAGE_SIZE:
                break
        return ids, cursor

    def _ask(self, origin: OwnerEndpoint, **query: Any) -> dict[str, Any]:
        answer = self._neighbours.get(origin.url, **query)
        if answer is None:
            raise Unavailable(f"nothing found at {origin.url}; check the address")
        return answer

    def _compare(self, ids: Sequence[str]) -> None:
        for first in range(0, len(ids), PAGE_SIZE):
            page = ids[first : first + PAGE_SIZE]
            # Read before asking the origins, whose data is then at least as new.
            documents = dict(zip(page, self._store.documents(self._kind, page), strict=True))
            told = {
                origin.name: {item[origin.key]: item for item in self._ask(origin, ids=",".join(page))["items"]}
                for origin in self._origins
            }
            self._trusts_origins = False
            right: dict[str, Change] = {}
            for one, document in documents.items():
                expected = self._rules.expected(document, {name: items.get(one) for name, items in told.items()})
                differences = _differences(one, document or {}, expected)
                self._judge(differences)
                if document is not None and not differences:
                    right[one] = self._rules.change(document)
            for one in self._store.misplaced(self._kind, right):
                self._repair(Difference(one))
            self._report.compared += len(page)

    def _judge(self, differences: Sequence[Difference]) -> None:
        """Wait for events if the origin is newer, as they may change the whole document; else repair the differences."""
        version = self._rules.version
        if any(version(difference.expected) > version(difference.found) for difference in differences):
            self._late += differences
            return
        for difference in differences:
            self._repair(difference)

    def _settle(self) -> None:
        """Wait for the events, then repair the remaining differences."""
        deadline = time.monotonic() + EVENT_TIMEOUT_SECONDS
        while self._late and time.monotonic() < deadline:
            documents = self._store.documents(self._kind, [difference.aggregate_id for difference in self._late])
            self._late = [one for one, document in zip(self._late, documents, strict=True) if one.stands_in(document)]
            if self._late:
                time.sleep(POLL_SECONDS)
        if self._late and not self._log_is_read():
            self._report.left_to_events = len(self._late)
            return
        for difference in self._late:
            self._repair(difference)

    # Repairing.

    def _require_trust(self) -> None:
        """To a new database every article is deleted, and the projection may be the only one that still has them. Unavailable."""
        if self._trusts_origins:
            return
        for origin in self._origins:
            state = (self._neighbours.get(urljoin(origin.url, "/v1/outbox")) or {}).get("log")
            if state == Fault.LOST_DATABASE:
                raise Unavailable(f"the origin of {origin.name} has lost its database, so nothing is repaired from it")
            if state == NOT_EXAMINED:
                raise Unavailable(f"the origin of {origin.name} has a new database, and its worker has not examined the log yet")
        self._trusts_origins = True

    def _repair(self, difference: Difference) -> None:
        """Replace the part, unless it has changed since the comparison."""
        self._require_trust()
        repaired = False

        def decide(document: Document | None) -> Change | None:
            nonlocal repaired
            repaired = difference.stands_in(document)
            return replace_document(self._rules.change, document, difference.repaired(document)) if repaired else None

        self._store.merge(self._kind, difference.aggregate_id, decide)
        if repaired:
            self._report.repaired += 1
            if self._report.repaired <= NAMED_MAX:
                log.warning("repaired: %s", difference)


def _differences(aggregate_id: str, document: Document, expected: Document) -> list[Difference]:
    parts = sorted(document.keys() | expected.keys())
    found = [Difference(aggregate_id, part, document.get(part), expected.get(part)) for part in parts]
    return [difference for difference in found if difference.found != difference.expected]


def describe(report: Report) -> str:
    """A run in one line."""
    texts = [f"compared {report.compared} with their origins", f"repaired {report.repaired}"]
    if report.left_to_events:
        texts.append(f"{report.left_to_events} are older than their origin and have events to come")
    if report.problem:
        texts.append(f"ended early: {report.problem}")
    elif not report.complete:
        texts.append("the next run continues")
    return ", ".join(texts)
