"""Reconciles a projection (a read model in Valkey) with the services that own its data, and repairs differences (anti-entropy).

A document is the JSON of one aggregate, such as an article; its parts are its top-level keys. "Origin" means an owning service.
A round has two phases. First each stored document is compared, part by part, with the data of its owning services. Then the list
of the first owning service is paged through, to find missing documents. A run handles at most PAGES_MAX pages, and the next run
continues where it stopped.

Events keep arriving meanwhile, and runs may overlap. These rules make that safe:

- A document is read before its owners are queried, so a document that is newer than their data must be wrong.
- A part is replaced only if it has not changed since it was compared, so an event that arrives meanwhile wins.
- A part that is merely older than the owner's data is left to the events. It is repaired only if it is still older when the
  consumer has read the log to its end.
- Nothing is repaired from a service that has lost its database.
- A document that was evicted (its id is below the store's `cutoff`) does not count as missing, and is not brought back.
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
from servicekit.envelope import format_time
from servicekit.outbox.faults import NOT_EXAMINED, Fault
from servicekit.projections.documents import Change, replace_document
from servicekit.projections.reads import Document, may_be_evicted
from servicekit.projections.store import ProjectionStore
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import Unavailable
from servicekit.runtime.valkey_names import Note

log = logging.getLogger(__name__)
PAGE_SIZE = 50  # How many ids one request to an owning service has.
# The budget of a run. A round has two pages for each PAGE_SIZE aggregates: one of documents, one of the owning service's list.
PAGES_MAX = 40
# The most SCAN calls for one page. SCAN counts every key that it passes, including those of other kinds and services.
SCANS_MAX = 100
PAUSE_SECONDS = 0.02  # The pause between two pages, which limits the load on the owning services.
# How long a run waits for events that may be in flight. This exceeds the time in which an outbox's relay is replaced.
EVENT_TIMEOUT_SECONDS = 10.0
POLL_SECONDS = 0.5
LATE_MAX = 500  # A run ends early when more differences than this are deferred to wait for their events.
NAMED_MAX, TEXT_MAX = 20, 200  # How many differences a run names in the log, and how many characters of each value.
# One aggregate's item from each endpoint, by the endpoint's name. It is None where the endpoint does not know the id.
OwnerResponses = Mapping[str, dict[str, Any] | None]


@dataclass(frozen=True)
class OwnerEndpoint:
    """A paginated list in the API of an owning service. It must support `?ids=`, and `key` is the id field of its items."""

    name: str
    url: str
    key: str


class Rules(Protocol):
    """What a service tells the comparison about its documents. A document is a dict of parts, each with a version of its own."""

    def expected(self, document: Document | None, answers: OwnerResponses) -> Document:
        """Return the document that is correct according to the responses of the owning services."""

    def version(self, part: Any) -> int:
        """Return the version of a document's part, or 0 if the part is missing."""

    def is_known(self, document: Document | None) -> bool:
        """Return whether the document has the aggregate itself, and not only data about it such as counts."""

    def ends_before(self, item: dict[str, Any]) -> bool:
        """Return whether this item of the first endpoint's list, and all after it, are beyond the range that is projected."""

    def change(self, document: Document) -> Change:
        """Return the document with its "places": its scores in the sorted indexes."""


@dataclass(frozen=True)
class Difference:
    """A part of a document that differs from the owner's data. If `part` is None, its places in the indexes are wrong."""

    aggregate_id: str
    part: str | None = None
    found: Any = None
    expected: Any = None

    def stands_in(self, document: Document | None) -> bool:
        """Return whether the part is still as it was when it was compared."""
        return self.part is None or (document or {}).get(self.part) == self.found

    def repaired(self, document: Document | None) -> Document:
        """Return the document with the expected part in place of the one that was found."""
        other_parts = {name: value for name, value in (document or {}).items() if name != self.part}
        return other_parts if self.part is None or self.expected is None else {**other_parts, self.part: self.expected}

    def __str__(self) -> str:
        if self.part is None:
            return f"{self.aggregate_id}: its places in the indexes"
        return f"{self.aggregate_id}: {self.part} was {_short(self.found)}, its origin says {_short(self.expected)}"


def _short(value: Any) -> str:
    """Format a value for the log, with its numbers, ids and times, but without text that people have written."""
    if isinstance(value, dict):
        value = {
            name: "…" if isinstance(field_value, str) and not name.endswith(("_id", "_at")) else field_value
            for name, field_value in value.items()
        }
    text = json.dumps(value, ensure_ascii=False)
    return text if len(text) <= TEXT_MAX else f"{text[:TEXT_MAX]}…"


@dataclass
class Report:
    """The result of one run. `compared` counts documents, and `repaired` counts differences."""

    began: str
    compared: int = 0
    repaired: int = 0
    left_to_events: int = 0  # Parts whose events the consumer has not read yet.
    complete: bool = False  # Whether a round through all documents and the owner's whole list has ended in this run.
    problem: str | None = None


@dataclass
class Bookmark:
    """Where a run stopped. `cursor` is in the first endpoint's list if `in_origin`, and otherwise in the scan of documents."""

    in_origin: bool = False
    cursor: str | None = None


class Comparison:
    """One run of the comparison for the documents of one `kind` (a type of aggregate, such as "article")."""

    def __init__(
        self,
        store: ProjectionStore,
        kind: str,
        rules: Rules,
        origins: Sequence[OwnerEndpoint],
        log_is_read: Callable[[], bool],
        *,
        check_entries: Callable[[Sequence[str]], None] = lambda ids: None,
    ) -> None:
        """`origins` are the endpoints to compare with. `log_is_read` says whether the projection has applied the whole log.

        `check_entries` is for a store with `lazy_entries`, which are not compared. It gets the ids of the correct documents.
        """
        self._store, self._kind, self._rules, self._endpoints = store, kind, rules, origins
        self._log_is_read, self._check_entries = log_is_read, check_entries
        self._neighbours = Neighbours(1, as_service=True)  # An HTTP client with one connection, which may read private posts.
        self._bookmark = Bookmark()
        self._deferred: list[Difference] = []  # Parts that are older than the owner's data. Their events may be in flight.
        # Whether `_require_intact_owners` has checked the owning services since their last responses.
        self._owners_checked = False
        self._report = Report(format_time(datetime.now(UTC)))

    def run(self) -> Report:
        """Compare up to PAGES_MAX pages, and store and return the report. Errors go into the report, and are not raised."""
        report = self._report
        try:
            if not self._store.is_current():
                raise Unavailable("the projection has an older shape and is being rebuilt")
            self._bookmark = Bookmark(**(self._store.noted(Note.COMPARISON) or {}).get("bookmark", {}))
            is_whole_round = self._bookmark == Bookmark()  # Whether this run starts at the beginning of a round.
            for _ in range(PAGES_MAX):
                self._compare(self._next_page())
                has_ended = self._bookmark == Bookmark()  # An empty bookmark means that the round has ended.
                report.complete |= has_ended
                if (has_ended and is_whole_round) or len(self._deferred) > LATE_MAX:
                    break
                is_whole_round |= has_ended  # After finishing an earlier run's round, this run starts one of its own.
                time.sleep(PAUSE_SECONDS)
            self._repair_deferred()
        except (Unavailable, DependencyDown) as error:
            report.complete, report.problem = False, str(error)
        except Exception as error:  # A bug, or an invalid document.
            log.exception("the comparison failed")
            report.complete, report.problem = False, repr(error)
        try:
            self._store.note(Note.COMPARISON, {"bookmark": asdict(self._bookmark), "report": asdict(report)})
        except DependencyDown as error:
            report.problem = report.problem or str(error)
        log.log(logging.WARNING if report.problem else logging.INFO, "%s", describe(report))
        return report

    def _next_page(self) -> list[str]:
        """Return the next ids to compare. The bookmark moves first, so that a page that always fails cannot block later runs."""
        if not self._bookmark.in_origin:
            ids, cursor = self._scan(self._bookmark.cursor)
            self._bookmark = Bookmark(in_origin=cursor is None, cursor=cursor)
            return ids
        query = {"cursor": self._bookmark.cursor} if self._bookmark.cursor else {}
        endpoint = self._endpoints[0]  # The second phase: find the ids in this endpoint's list that the projection lacks.
        self._bookmark = Bookmark()  # If the request fails, the next run starts a new round.
        response = self._request(endpoint, page_size=PAGE_SIZE, **query)
        items = list(itertools.takewhile(lambda item: not self._rules.ends_before(item), response["items"]))
        cutoff = self._store.cutoff(self._kind)
        items = [item for item in items if not may_be_evicted(item[endpoint.key], cutoff)]
        # If items were dropped, the list has reached ids that the projection does not keep, and the round ends.
        cursor = response["next_cursor"] if len(items) == len(response["items"]) else None
        self._bookmark = Bookmark(in_origin=cursor is not None, cursor=cursor)
        ids = [item[endpoint.key] for item in items]
        documents = self._store.documents(self._kind, ids)
        return [aggregate_id for aggregate_id, document in zip(ids, documents, strict=True) if not self._rules.is_known(document)]

    def _scan(self, cursor: str | None) -> tuple[list[str], str | None]:
        """Return about a page of the ids of stored documents, and the cursor after them."""
        ids: list[str] = []
        for _ in range(SCANS_MAX):
            scanned_ids, cursor = self._store.scan(self._kind, cursor, PAGE_SIZE)
            ids += scanned_ids
            if cursor is None or len(ids) >= PAGE_SIZE:
                break
        return ids, cursor

    def _request(self, endpoint: OwnerEndpoint, **query: Any) -> dict[str, Any]:
        response = self._neighbours.get(endpoint.url, **query)
        if response is None:
            raise Unavailable(f"nothing found at {endpoint.url}; check the address")
        return response

    def _compare(self, ids: Sequence[str]) -> None:
        """Compare these documents with their owners' data. For those that are correct, also check the index entries."""
        for start in range(0, len(ids), PAGE_SIZE):
            page = ids[start : start + PAGE_SIZE]
            documents = dict(zip(page, self._store.documents(self._kind, page), strict=True))
            responses = {
                endpoint.name: {item[endpoint.key]: item for item in self._request(endpoint, ids=",".join(page))["items"]}
                for endpoint in self._endpoints
            }
            self._owners_checked = False
            correct_documents: dict[str, Change] = {}
            for aggregate_id, document in documents.items():
                expected = self._rules.expected(document, {name: items.get(aggregate_id) for name, items in responses.items()})
                differences = _differences(aggregate_id, document or {}, expected)
                self._repair_or_defer(differences)
                if document is not None and not differences:
                    correct_documents[aggregate_id] = self._rules.change(document)
            for aggregate_id in self._store.misplaced(self._kind, correct_documents):
                self._repair(Difference(aggregate_id))
            self._check_entries(list(correct_documents))
            self._report.compared += len(page)

    def _repair_or_defer(self, differences: Sequence[Difference]) -> None:
        """Repair one document's differences, or defer all if the owner has a newer version, whose event may change any part."""
        version = self._rules.version
        if any(version(difference.expected) > version(difference.found) for difference in differences):
            self._deferred += differences
            return
        for difference in differences:
            self._repair(difference)

    def _repair_deferred(self) -> None:
        """Wait for the events of the deferred differences, and repair those that remain once the whole log is applied."""
        deadline = time.monotonic() + EVENT_TIMEOUT_SECONDS
        while self._deferred and time.monotonic() < deadline:
            documents = self._store.documents(self._kind, [difference.aggregate_id for difference in self._deferred])
            self._deferred = [
                deferred for deferred, document in zip(self._deferred, documents, strict=True) if deferred.stands_in(document)
            ]
            if self._deferred:
                time.sleep(POLL_SECONDS)
        if self._deferred and not self._log_is_read():
            self._report.left_to_events = len(self._deferred)
            return
        for difference in self._deferred:
            self._repair(difference)

    def _require_intact_owners(self) -> None:
        """Raise Unavailable if an owning service has lost its database, or does not know yet whether it has.

        To an empty database every article looks deleted, and the projection may hold the only remaining copy.
        """
        if self._owners_checked:
            return
        for endpoint in self._endpoints:
            # The service's outbox reports whether its database agrees with the events that it has published.
            state = (self._neighbours.get(urljoin(endpoint.url, "/v1/outbox")) or {}).get("log")
            if state == Fault.LOST_DATABASE:
                raise Unavailable(f"the origin of {endpoint.name} has lost its database, so nothing is repaired from it")
            if state == NOT_EXAMINED:
                raise Unavailable(
                    f"the origin of {endpoint.name} has a new database, and its worker has not examined the log yet"
                )
        self._owners_checked = True

    def _repair(self, difference: Difference) -> None:
        """Replace the part, unless it has changed since the comparison."""
        self._require_intact_owners()
        repaired = False

        def decide(document: Document | None) -> Change | None:
            nonlocal repaired
            is_evicted = document is None and may_be_evicted(difference.aggregate_id, self._store.cutoff(self._kind))
            repaired = difference.stands_in(document) and not is_evicted
            return replace_document(self._rules.change, document, difference.repaired(document)) if repaired else None

        self._store.merge(self._kind, difference.aggregate_id, decide)  # Calls `decide` in an optimistic transaction.
        if repaired:
            self._report.repaired += 1
            if self._report.repaired <= NAMED_MAX:
                log.warning("repaired: %s", difference)


def _differences(aggregate_id: str, document: Document, expected: Document) -> list[Difference]:
    parts = sorted(document.keys() | expected.keys())
    candidates = [Difference(aggregate_id, part, document.get(part), expected.get(part)) for part in parts]
    return [difference for difference in candidates if difference.found != difference.expected]


def describe(report: Report) -> str:
    texts = [f"compared {report.compared} with their origins", f"repaired {report.repaired}"]
    if report.left_to_events:
        texts.append(f"{report.left_to_events} are older than their origin and have events to come")
    if report.problem:
        texts.append(f"ended early: {report.problem}")
    elif not report.complete:
        texts.append("the next run continues")
    return ", ".join(texts)
