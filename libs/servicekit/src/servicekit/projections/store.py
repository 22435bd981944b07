"""`ProjectionStore` is the public face of a projection (a read model) in Valkey. It puts these parts together:

- `writing` applies events and merges, in transactions.
- `positions` records how far the consumer has read.
- `reads` gets all that a response needs in one round trip.
- `lifecycle` finds the live generation (one copy of the projection), and switches to a rebuilt one.
- `keys` names the keys, and `documents` says in which parts a document is stored.

A projection has a JSON document for each aggregate, which is an object of some `kind`, such as an article. Sorted indexes list
the documents, and a position is a partition's next offset.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from typing import cast

from redis import Redis
from redis.lock import Lock

from servicekit.consuming.last_records import LastRecord
from servicekit.consuming.positions import NewerShape, Partition, Step
from servicekit.outbox.log_checks import new_doubt
from servicekit.projections import entries
from servicekit.projections.documents import Change, Decide, DocumentFormat, Tell
from servicekit.projections.entries import Needs
from servicekit.projections.errors import guarded
from servicekit.projections.generations import OLDEST_SHAPE, Generation
from servicekit.projections.keys import ProjectionKeys, index_member
from servicekit.projections.lifecycle import DELETE_BATCH, Generations
from servicekit.projections.positions import StoredPositions
from servicekit.projections.reads import Cutoff, Document, Ranking, Reader, ReadResult, Reference
from servicekit.projections.writing import Effect, Writer, waits_for_eviction
from servicekit.runtime.valkey import client_for

TIMEOUT_SECONDS = 2.0


def connect(url: str) -> "Redis":
    """Create a Valkey client with short timeouts, because the callers handle an outage themselves."""
    return client_for(url, TIMEOUT_SECONDS, decode_responses=True)


class ProjectionStore:
    """The documents, indexes and positions of one projection in Valkey. `live_store` returns that of the running service.

    - `name` is the prefix of all its keys.
    - `shape` is the version of the document format that this release writes.
    - `apart` names large parts of a document that get a key of their own, because most reads do not need them.
    - `tell` builds an update from a document after each event. It is published on the channel `NAME:news`, for live pages.
    - `has_entries` stores the part `entries` as a hash. `read` and events load only the entries that they name.
    - `lazy_entries` makes `documents` and `merge` load no entries unless they are named. Otherwise they load all.
    - `generation` pins the store to one generation, for a rebuild. Without it, and always in `read`, the live one is used.

    The methods raise DependencyDown if Valkey is not available, and StoreBroken if it refuses a command for another reason.
    """

    def __init__(
        self,
        client: "Redis",
        name: str,
        shape: int = OLDEST_SHAPE + 1,
        apart: Sequence[str] = (),
        *,
        tell: Tell | None = None,
        generation: Generation | None = None,
        has_entries: bool = False,
        lazy_entries: bool = False,
    ) -> None:
        self._client = client
        self._keys = ProjectionKeys(name, tuple(apart))
        self._format = DocumentFormat(shape, tuple(apart), has_entries, lazy_entries)
        self._generations = Generations(client, self._keys, shape, pinned=generation)
        self._positions = StoredPositions(client, self._generations)
        self._reader = Reader(client, self._keys, self._generations.first)
        # `Projecting` hands its events straight to this part, which also takes several at once.
        self.writer = Writer(client, self._keys, self._format, self._generations, tell)

    # What a consumer needs.

    def adopt(self) -> None:
        """Create the pointer to the live generation if it is missing. Raises NewerShape if a newer release has built that one.

        The pointer then leads to the data that an earlier release has written, if there is any, or else to a new generation.
        """
        self._generations.create_pointer()
        if self.live_generation().shape > self._format.shape:
            raise NewerShape

    @waits_for_eviction
    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        """Return the positions of these partitions, after storing 0 for those that have none."""
        return self._positions.get_or_create(partitions)

    def positions(self, partitions: Sequence[Partition]) -> dict[Partition, int | None]:
        """Return the positions of these partitions without writing anything, with None for those that have none."""
        return self._positions.get(partitions)

    def last_records(self, partitions: Sequence[Partition]) -> dict[Partition, LastRecord | None]:
        """Return the last record before each position, by which the consumer notices a log that went back."""
        return self._positions.last_records(partitions)

    def prepare_rewind(self, last: LastRecord | None, offset_at: Callable[[datetime], int]) -> int:
        """Have the whole partition read again, and ask for a rebuild, because only that removes the effects of lost events."""
        with guarded():
            self._client.set(self._generations.current_keys().rewound, new_doubt())
        return 0

    @waits_for_eviction
    def mark_ends(self, partitions: Iterable[Partition]) -> None:
        """Record that the consumer is at the end of these partitions now. `ReadResult.lag_ms` is computed from this."""
        self._positions.mark_ends(partitions)

    def apply(
        self, step: Step, kind: str, aggregate_id: str, decide: Decide, event_ms: int, *, needs: Needs | None = None
    ) -> None:
        """Change one document as `decide` says, and advance the position, in one transaction. `event_ms` is the event's time.

        Raises PositionMoved unless `step.expected` is stored, and NewerShape if a newer release has rebuilt the projection.
        """
        self.writer.apply([step], [Effect((kind, aggregate_id), decide, step, event_ms, needs)])

    def skip(self, step: Step) -> None:
        """Advance the position without changing a document. It raises the same errors as `apply`."""
        self.writer.apply([step], [])

    # Reading.

    def read(
        self,
        kind: str,
        wanted: Sequence[str] | Ranking,
        *,
        reference: Reference | None = None,
        whole: bool = False,
        entries: Sequence[str] = (),
        extra_key: str | None = None,
    ) -> ReadResult:
        """Read documents of one kind atomically and in one round trip. `wanted` is a list of ids, or a page of an index.

        With `reference`, each document comes with the one that it refers to. With `whole`, it has its separately stored parts.
        `entries` names entries to read of each document, and `extra_key` a string in Valkey outside the projection.
        Results are cached and shared between callers, so do not modify them.
        """
        return self._reader.read(kind, wanted, reference=reference, whole=whole, entry_names=entries, extra_key=extra_key)

    def documents(self, kind: str, aggregate_ids: Sequence[str]) -> list[Document | None]:
        """Return these documents with all their parts, and None for each missing one."""
        if not aggregate_ids:
            return []
        with guarded():
            keys = self._generations.current_keys()
            all_keys = [keys.document(kind, aggregate_id) for aggregate_id in aggregate_ids]
            texts = cast("list[str | None]", self._client.mget([key for its_keys in all_keys for key in its_keys.parts]))
            size = 1 + len(self._format.apart)
            documents = [self._format.join(texts[start : start + size]) for start in range(0, len(texts), size)]
            if self._format.has_entries and not self._format.lazy_entries:
                entries_keys = [its_keys.entries for its_keys in all_keys]
                entries.load_all(self._client, dict(zip(entries_keys, documents, strict=True)))
        return documents

    def cutoff(self, kind: str) -> Cutoff | None:
        """Return how far the documents of this kind have been evicted, or None if none was."""
        with guarded():
            key = self._generations.current_keys().cutoff(kind)
            return Cutoff.parse(cast("str | None", self._client.get(key)))

    def count_from(self, index: str, lowest_id: int) -> int:
        """Count the ids from `lowest_id` on in an index whose scores are all equal."""
        with guarded():
            key = self._generations.current_keys().index(index)
            return int(self._client.zlexcount(key, f"[{index_member(str(lowest_id))}", "+"))

    def scan(self, kind: str, cursor: str | None, count: int) -> tuple[list[str], str | None]:
        """Scan about `count` keys of Valkey, and return the ids of the documents among them, with the next cursor.

        The cursor is None at the start and at the end. A document that exists throughout a scan is returned at least once.
        """
        with guarded():
            names = self._generations.current_keys()
            reply = self._client.scan(int(cursor or 0), match=names.part_pattern("document", kind), count=count)
        next_cursor, keys = cast("tuple[int, list[str]]", reply)
        prefix = names.part_prefix("document", kind)
        return [key.removeprefix(prefix) for key in keys], str(next_cursor) if next_cursor else None

    def misplaced(self, kind: str, changes: Mapping[str, Change]) -> set[str]:
        """Return the ids whose stored document equals the one in `changes`, but has other places in the indexes."""
        if not changes:
            return set()
        with guarded():
            keys = self._generations.current_keys()
            # Read in one transaction, or a concurrent event could make a document and its places seem to disagree.
            pipe = self._client.pipeline(transaction=True)
            for aggregate_id, change in changes.items():
                pipe.mget(keys.document(kind, aggregate_id).parts)
                for index in change.places:
                    pipe.zscore(keys.index(index), index_member(aggregate_id))
            replies = iter(pipe.execute())
        misplaced_ids = set()
        for aggregate_id, change in changes.items():
            texts, scores = next(replies), {index: next(replies) for index in change.places}
            if self._format.join(texts) == self._format.without_entries(change.document) and scores != change.places:
                misplaced_ids.add(aggregate_id)
        return misplaced_ids

    # Changes without an event.

    def merge(self, kind: str, aggregate_id: str, decide: Decide, *, needs: Needs | None = None) -> Document | None:
        """Change a document without an event, for example from a response of its owning service, and return the result.

        `needs` names the entries to load for `decide`.
        """
        return self.writer.merge(Effect((kind, aggregate_id), decide, needs=needs))

    def drop_parts(self, part: str, kind: str, index: str, keep: int) -> int:
        """Delete the separately stored `part` of each document with a lower id than the index's `keep`-th. Return the count."""
        with guarded():
            keys = self._generations.current_keys()
            last = cast("list[str]", self._client.zrevrange(keys.index(index), keep - 1, keep - 1))
            if not last:
                return 0
            oldest_kept_id = int(last[0])
            dropped = 0
            for key in self._client.scan_iter(match=keys.part_pattern(part, kind), count=DELETE_BATCH):
                if int(key.rpartition(":")[2]) < oldest_kept_id:  # A key ends with its document's id.
                    dropped += self._client.unlink(key)
        return dropped

    def note(self, name: str, value: Document) -> None:
        """Store metadata about the projection. It belongs to no generation, so it survives a rebuild."""
        with guarded():
            self._client.set(self._keys.note(name), json.dumps(value, ensure_ascii=False))

    def noted(self, name: str) -> Document | None:
        """Return what `note` has stored under this name, or None."""
        with guarded():
            text = self._client.get(self._keys.note(name))
        return json.loads(text) if text is not None else None

    # What a rebuild needs.

    def live_generation(self) -> Generation:
        """Return the generation (one copy of the projection) that readers use."""
        return self._generations.live()

    def is_current(self) -> bool:
        """Return whether the live generation has at least this release's shape, so that it needs no rebuild."""
        return self.live_generation().shape >= self._format.shape

    def doubt(self) -> str | None:
        """Return an id for the last time that a log went back under this generation, which then needs a rebuild, or None."""
        with guarded():
            return cast("str | None", self._client.get(self._generations.current_keys().rewound))

    @contextmanager
    def rebuild_lock(self, seconds: float, wait_seconds: float = 0) -> Iterator[Lock | None]:
        """Hold the lock that allows one rebuild at a time. It expires after `seconds`, unless the holder extends it.

        Yields None if another process still has it after `wait_seconds`.
        """
        with self._generations.lock(seconds, wait_seconds) as lock:
            yield lock

    def generation(self, generation: Generation) -> "ProjectionStore":
        """Return a store that is pinned to one generation, and publishes no updates."""
        return ProjectionStore(
            self._client,
            self._keys.name,
            self._format.shape,
            self._format.apart,
            generation=generation,
            has_entries=self._format.has_entries,
            lazy_entries=self._format.lazy_entries,
        )

    def next_generation(self, lock: Lock | None = None) -> "ProjectionStore":
        """Return a store for the generation after the live one, cleared of what an aborted rebuild may have left."""
        new_store = self.generation(Generation(self._format.shape, self.live_generation().number + 1))
        new_store.clear(lock)
        return new_store

    @waits_for_eviction
    def swap(self) -> Generation:
        """Make this store's generation the live one, tell the caches so, and return the previous one."""
        assert self._generations.pinned is not None
        return self._generations.switch_to(self._generations.pinned)

    def clear(self, lock: Lock | None = None) -> None:
        """Remove this store's generation. Raises DependencyDown, and deletes no more, once the rebuild `lock` is lost."""
        assert self._generations.pinned is not None
        self._generations.remove(self._generations.pinned, lock)

    def clear_others(self, lock: Lock | None = None) -> None:
        """Remove every generation but the live one. Requires the rebuild lock, because another worker may be building one."""
        self._generations.remove_all_but_live(lock)
