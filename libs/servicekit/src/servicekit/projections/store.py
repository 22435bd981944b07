"""Stores a projection (read model) in Valkey: a JSON document for each aggregate, sorted indexes, and the consumer's positions.

An aggregate is an object of some `kind`, such as an article, and a position is a partition's next offset. An event changes a
document, its places (scores) in the indexes and the position in one optimistic transaction (WATCH and MULTI), and only if the
stored position is the expected one. So two consumers cannot both apply a record, and an emptied or restored Valkey takes its
positions back along with its documents. The events of a batch share one such transaction.

These keys belong to a generation (one copy of the projection), and the key `NAME:live` points to the live one. A rebuild fills a
new generation, and then switches to it with a single write of that pointer. A generation's shape is the version of its document
format.

An event cannot be applied to a document that was evicted (see `eviction`). Its id is noted as stale instead.
"""

import json
import random
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import wraps
from itertools import islice
from typing import Any, NamedTuple, TypeVar, cast

from redis import Redis, RedisError, WatchError
from redis.exceptions import LockError, OutOfMemoryError
from redis.lock import Lock

from servicekit.consuming.positions import BatchRefused, DependencyDown, NewerShape, Partition, PositionMoved, Step, StoreFull
from servicekit.projections import entries, reads
from servicekit.projections.generations import LABEL, OLDEST_SHAPE, Generation
from servicekit.projections.reads import Cutoff, Ranking, ReadResult, Reference
from servicekit.projections.transaction import BufferedTransaction
from servicekit.runtime import change_feed
from servicekit.runtime.valkey import client_for

TIMEOUT_SECONDS = 2.0
TRIES_MAX = 20  # How many times a change is tried while other writers keep changing the keys that it watches.
_BATCH_TRIES_MAX = 2  # A batch watches many keys, so it is more likely to be overtaken again than a single event.
YIELD_SECONDS = 0.002
DELETE_BATCH = 500
# A rebuild that finds Valkey full waits this long between its tries, for the workers to evict documents.
EVICTION_WAIT_SECONDS = 0.4
_CANONICAL_JSON = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), sort_keys=True)
Document = reads.Document
_Method = TypeVar("_Method", bound=Callable[..., Any])


@dataclass
class Change:
    """The effect of an event: the aggregate's new document, or an empty one to delete it, and its places in sorted indexes.

    `places` maps the name of an index to the document's score there, or to None to remove it from that index.
    `drops_entries` deletes all of the document's entries, also those that were not loaded.
    """

    document: Document
    places: dict[str, float | None] = field(default_factory=dict)
    drops_entries: bool = False


# Computes a change from the stored document, or returns None to change nothing. It is called again if the transaction is retried.
Decide = Callable[[Document | None], Change | None]
# Builds the update that subscribers get from a document after an event, or returns None to publish nothing.
Tell = Callable[[Document], Document | None]


@dataclass(slots=True)
class _Effect:
    """What an event or a merge does to one aggregate, which is (kind, id). A merge has no `step` and no `event_ms`."""

    aggregate: tuple[str, str]
    decide: Decide
    step: Step | None = None
    event_ms: int | None = None
    needs: entries.Needs | None = None  # Without it, all entries or none are loaded, which only works outside a batch.


class _Keys(NamedTuple):
    """The keys of one aggregate. A transaction builds them once, however many of its events are about that aggregate."""

    prefix: str  # All keys of the generation begin with it.
    parts: list[str]  # The document's key, followed by those of its separately stored parts.
    entries: str
    address: str


class _Overtaken(DependencyDown):
    """Other writers have changed a watched key during every try of a transaction."""


def replace_document(change: Callable[[Document], Change], before: Document | None, after: Document) -> Change:
    """Return `change(after)`, extended to leave the indexes that only `before` was in, such as a moved article's old board."""
    former_indexes: Iterable[str] = ()
    # `change` may fail on a damaged document. Its index entries are then unknown, but it is replaced all the same.
    with suppress(LookupError, TypeError, ValueError, AttributeError):
        former_indexes = change(before).places if before else ()
    new_change = change(after)
    return Change(new_change.document, {**dict.fromkeys(former_indexes), **new_change.places}, new_change.drops_entries)


def connect(url: str) -> "Redis":
    """Create a Valkey client with short timeouts, because the callers handle an outage themselves."""
    return client_for(url, TIMEOUT_SECONDS, decode_responses=True)


@contextmanager
def _guarded() -> Iterator[None]:
    """Translate the errors of redis-py into StoreFull and DependencyDown."""
    try:
        yield
    except OutOfMemoryError as error:
        raise StoreFull from error
    except RedisError as error:
        raise DependencyDown(f"valkey: {error}") from error


def _waits_for_eviction(method: _Method) -> _Method:
    """Let a rebuild's write wait a few seconds for room. The live consumer pauses by itself, but a rebuild would be lost."""

    @wraps(method)
    def waiting(self: "ProjectionStore", *arguments: Any, **keywords: Any) -> Any:
        for _ in range(TRIES_MAX if self._generation is not None else 0):  # Only a rebuild's store has a `_generation`.
            with suppress(StoreFull):
                return method(self, *arguments, **keywords)
            time.sleep(EVICTION_WAIT_SECONDS)
        return method(self, *arguments, **keywords)

    return cast("_Method", waiting)


class ProjectionStore:
    """The documents, indexes and positions of one projection in Valkey. `live_store` returns that of the running service.

    - `name` is the prefix of all its keys.
    - `shape` is the version of the document format that this release writes.
    - `apart` names large parts of a document that get a key of their own, because most reads do not need them.
    - `tell` builds an update from a document after each event. It is published on the channel `NAME:news`, for live pages.
    - `has_entries` stores the part `entries` as a hash. `read` and events load only the entries that they name.
    - `lazy_entries` makes `documents` and `merge` load no entries unless they are named. Otherwise they load all.
    - `generation` pins the store to one generation, for a rebuild. Without it, and always in `read`, the live one is used.

    The methods raise DependencyDown if Valkey is not available.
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
        self._reader = reads.Reader(client)
        self._name = name
        self._shape = shape
        self._apart = tuple(apart)
        self._tell = tell
        self._has_entries = has_entries
        self._lazy_entries = lazy_entries
        self._generation = generation
        # The live generation as of the last write. The next write assumes it, and is retried if the pointer has changed.
        self._assumed_live = Generation(shape, 1)

    @property
    def _pointer(self) -> str:
        return f"{self._name}:live"

    def adopt(self) -> None:
        """Create the pointer to the live generation if it is missing. Raises NewerShape if a newer release has built that one.

        The pointer then leads to the data that an earlier release has written, if there is any, or else to a new generation.
        """
        with _guarded():
            if self._client.get(self._pointer) is None:
                candidates = [Generation(shape, 1) for shape in range(self._shape - 1, OLDEST_SHAPE, -1)]
                # Releases without shapes stored only the generation's number, under another key.
                candidates.append(Generation(OLDEST_SHAPE, int(self._client.get(f"{self._name}:generation") or 1)))
                builds = [build for build in candidates if self._client.exists(f"{self._name}:{build}:last-event-ms")]
                self._client.set(self._pointer, str(builds[0] if builds else Generation(self._shape, 1)), nx=True)
        if self.live_generation().shape > self._shape:
            raise NewerShape

    def live_generation(self) -> Generation:
        with _guarded():
            return self._parse_pointer(cast("str | None", self._client.get(self._pointer)))

    def _parse_pointer(self, label: str | None) -> Generation:
        return Generation.parse(label) if label is not None else Generation(self._shape, 1)

    def is_current(self) -> bool:
        """Return whether the live generation has at least this release's shape, so that it needs no rebuild."""
        return self.live_generation().shape >= self._shape

    def _current(self) -> Generation:
        return self._generation if self._generation is not None else self.live_generation()

    def _prefix(self) -> str:
        return f"{self._name}:{self._current()}"

    def _document_keys(self, generation: Generation, kind: str, aggregate_id: str) -> list[str]:
        """Return the key of the document, followed by the keys of its separately stored parts."""
        parts = ("document", *self._apart)
        return [f"{self._name}:{generation}:{generation.key(part, kind, aggregate_id)}" for part in parts]

    def _entries_key(self, generation: Generation, kind: str, aggregate_id: str) -> str:
        return f"{self._name}:{generation}:{generation.key(entries.PART, kind, aggregate_id)}"

    def _keys(self, generation: Generation, kind: str, aggregate_id: str) -> _Keys:
        prefix = f"{self._name}:{generation}"
        return _Keys(
            prefix,
            parts=self._document_keys(generation, kind, aggregate_id),
            entries=self._entries_key(generation, kind, aggregate_id),
            address=f"{prefix}:{generation.key('event', kind, aggregate_id)}",
        )

    def _without_entries(self, document: Document) -> Document:
        return {part: value for part, value in document.items() if part != entries.PART} if self._has_entries else document

    def _join(self, texts: Sequence[str | None]) -> Document | None:
        """Assemble a document from the values of the keys that `_document_keys` returns."""
        document, *apart = reads.parse(texts)
        return reads.complete(document, self._apart, apart)

    @staticmethod
    def _position_key(prefix: str, partition: Partition) -> str:
        return f"{prefix}:position:{partition[0]}:{partition[1]}"

    @_waits_for_eviction
    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        """Return the positions of these partitions, after storing 0 for those that have none."""
        with _guarded():
            prefix = self._prefix()
            keys = {partition: self._position_key(prefix, partition) for partition in partitions}
            pipe = self._client.pipeline(transaction=True)
            for key in keys.values():
                pipe.setnx(key, 0)
                pipe.get(key)
            replies = pipe.execute()  # Two for each partition: whether its key is new, and its position.
            new_partitions = [f"{topic}:{number}" for (topic, number), is_new in zip(keys, replies[::2], strict=True) if is_new]
            if new_partitions:
                # Discard ends that the consumer recorded after Valkey was emptied, but before it noticed the loss.
                self._client.hdel(f"{prefix}:ends", *new_partitions)
                self._mark_unread(f"{prefix}:ends", new_partitions)
        return {partition: int(position) for partition, position in zip(keys, replies[1::2], strict=True)}

    def _mark_unread(self, ends_key: str, new_partitions: Sequence[str]) -> None:
        """Mark new partitions ("topic:number") as not yet read to their ends. Readers could not tell that they exist otherwise.

        If the topic's partition 0 was read to its end, the new partition was added later. It starts empty, and so needs no mark.
        """
        for name in new_partitions:
            topic, _, _ = name.rpartition(":")
            if int(cast("str | None", self._client.hget(ends_key, f"{topic}:0")) or 0) == reads.UNREAD:
                self._client.hsetnx(ends_key, name, str(reads.UNREAD))

    def positions(self, partitions: Sequence[Partition]) -> dict[Partition, int | None]:
        """Return the positions of these partitions without writing anything, with None for those that have none."""
        if not partitions:
            return {}
        with _guarded():
            prefix = self._prefix()
            texts = self._client.mget([self._position_key(prefix, partition) for partition in partitions])
        return {partition: int(text) if text is not None else None for partition, text in zip(partitions, texts, strict=True)}

    @_waits_for_eviction
    def apply(
        self, step: Step, kind: str, aggregate_id: str, decide: Decide, event_ms: int, *, needs: entries.Needs | None = None
    ) -> None:
        """Change one document as `decide` says, and advance the position, in one transaction. `event_ms` is the event's time.

        Raises PositionMoved unless `step.expected` is stored, and NewerShape if a newer release has rebuilt the projection.
        """
        self._transact([step], [_Effect((kind, aggregate_id), decide, step, event_ms, needs)])

    def _apply_all(self, steps: Sequence[Step], effects: Sequence[_Effect]) -> None:
        """Do what `apply` does for several events, in one transaction. `steps` has one step for each partition."""
        try:
            self._transact(steps, effects, _BATCH_TRIES_MAX)
        except (_Overtaken, StoreFull) as error:
            raise BatchRefused from error

    @_waits_for_eviction
    def skip(self, step: Step) -> None:
        """Advance the position without changing a document. It raises the same errors as `apply`."""
        self._transact([step], [])

    def merge(self, kind: str, aggregate_id: str, decide: Decide, *, needs: entries.Needs | None = None) -> Document | None:
        """Change a document without an event, for example from a response of its owning service, and return the result.

        `needs` names the entries to load for `decide`.
        """
        try:
            return self._transact([], [_Effect((kind, aggregate_id), decide, needs=needs)])
        except (NewerShape, StoreFull):
            # Nothing can be stored now, but the caller can still use the document.
            change = decide(None)
            return change.document if change is not None else None

    def _transact(self, steps: Sequence[Step], effects: Sequence[_Effect], tries: int = TRIES_MAX) -> Document | None:
        """Run `_attempt` until no other writer has changed the watched keys meanwhile. Return the last effect's document."""
        with _guarded():
            for attempt in range(tries):
                with self._client.pipeline(transaction=True) as pipe:
                    try:
                        return self._attempt(BufferedTransaction(pipe), steps, effects)
                    except WatchError:
                        # Backoff with jitter separates two writers that keep conflicting.
                        time.sleep(random.random() * YIELD_SECONDS * attempt)
        raise _Overtaken(f"valkey: {tries} transactions in a row were overtaken by others")

    def _attempt(self, transaction: BufferedTransaction, steps: Sequence[Step], effects: Sequence[_Effect]) -> Document | None:
        """Read all documents, run the handlers, and write the results with the positions. Raises WatchError to be repeated."""
        generation = self._generation or self._assumed_live
        prefix = f"{self._name}:{generation}"
        # A replayed dead letter neither checks nor moves the position.
        moves = {self._position_key(prefix, (step.topic, step.partition)): step for step in steps if not step.is_repeated}
        aggregates = {effect.aggregate for effect in effects}
        keys = {aggregate: self._keys(generation, *aggregate) for aggregate in aggregates}
        self._load(transaction, keys, moves, effects)
        self._check_generation(generation, transaction.get(self._pointer))
        for key, step in moves.items():
            position = transaction.get(key)
            if position is None or int(position) != step.expected:
                raise PositionMoved(f"{step.topic}-{step.partition}: stored {position}, expected {step.expected}")
            transaction.set(key, str(step.next))
        document = None
        for effect in effects:
            document = self._apply_effect(transaction, keys[effect.aggregate], effect)
        transaction.commit()
        return document

    def _load(
        self,
        transaction: BufferedTransaction,
        keys: Mapping[tuple[str, str], _Keys],
        position_keys: Iterable[str],
        effects: Sequence[_Effect],
    ) -> None:
        """Watch and read all that the effects will need, so that they take no round trips of their own."""
        document_keys = [key for its_keys in keys.values() for key in its_keys.parts]
        replays = [effect for effect in effects if effect.step is not None and effect.step.is_repeated]
        address_keys = [keys[effect.aggregate].address for effect in replays]
        cutoff_keys = [f"{its_keys.prefix}:cutoff:{kind}" for (kind, _), its_keys in keys.items()]
        transaction.load(watched=[self._pointer, *position_keys, *document_keys, *address_keys], unwatched=cutoff_keys)
        if self._has_entries and len(effects) > 1:
            documents = {its_keys.entries: self._get_document(transaction, its_keys) or {} for its_keys in keys.values()}
            needs = [(keys[effect.aggregate].entries, effect.needs) for effect in effects if effect.needs is not None]
            entries.load_needed(transaction, documents, needs)

    def _check_generation(self, generation: Generation, pointer: str | None) -> None:
        """Raise NewerShape or WatchError if this store follows the live generation, and that is not `generation`."""
        live = self._assumed_live = self._parse_pointer(pointer)
        if self._generation is None and live.shape > self._shape:
            raise NewerShape
        if self._generation is None and live != generation:
            raise WatchError("the projection was swapped")

    def _get_document(self, transaction: BufferedTransaction, keys: _Keys) -> Document | None:
        texts = [transaction.get(key) for key in keys.parts]
        return self._join(texts) if any(texts) else None

    def _apply_effect(self, transaction: BufferedTransaction, keys: _Keys, effect: _Effect) -> Document | None:
        """Change one document in the transaction, and return the result."""
        prefix = keys.prefix
        kind, aggregate_id = effect.aggregate
        step = effect.step
        document = self._get_document(transaction, keys)
        if self._has_entries and document is not None:
            if effect.needs is not None:
                entries.load_needed(transaction, {keys.entries: document}, [(keys.entries, effect.needs)])
            elif not self._lazy_entries:
                entries.load_all(self._client, {keys.entries: document})
        cutoff = transaction.get(f"{prefix}:cutoff:{kind}")
        is_evicted = document is None and reads.may_be_evicted(aggregate_id, Cutoff.parse(cutoff))
        skips_event = is_evicted and step is not None
        change = None if skips_event else effect.decide(document)
        if skips_event or (is_evicted and change is not None):
            # A document that a merge brings back is stale too, because it may predate an event that was skipped.
            transaction.zadd(f"{prefix}:stale:{kind}", aggregate_id, time.time_ns() // 1000)
        if self._generation in (None, self._assumed_live):  # Nobody reads a generation that is being rebuilt.
            transaction.invalidate(*self._changed_groups(effect, document or {}, change))
        if change is not None:
            self._write(transaction, keys, aggregate_id, document or {}, change)
            document = change.document
        if step is not None and not step.is_repeated and effect.event_ms is not None:
            transaction.set(f"{prefix}:last-event-ms", str(effect.event_ms))
        if step is not None and document is not None:
            # Store where in Kafka the aggregate's last event is, even if a merge had already made the event's change. A replayed
            # event is rarely the last, so it does not overwrite a stored address.
            if not step.is_repeated or transaction.get(keys.address) is None:
                transaction.set(keys.address, f"{step.topic}:{step.partition}:{step.next - 1}")
            if change is not None or not step.is_restated:  # A republished state that changes nothing is no news.
                self._publish(transaction, step, aggregate_id, document)
        return document

    def _changed_groups(self, effect: _Effect, before: Document, change: Change | None) -> list[str]:
        """Return the cache groups that an effect ends. Even an event that changes no document gives it a new address."""
        document_group = change_feed.of_document(self._name, *effect.aggregate)
        if effect.step is None:
            if change is None:
                return []
            # Any reader can cause a merge that restores a large part or loads entries, which must not end all cached lists.
            changed_parts = {part for part in {*before, *change.document} if before.get(part) != change.document.get(part)}
            if changed_parts and changed_parts <= {*self._apart, entries.PART}:
                return [document_group]
        return [document_group, change_feed.of_projection(self._name)]

    def _publish(self, transaction: BufferedTransaction, step: Step, aggregate_id: str, document: Document) -> None:
        update = self._tell(document) if self._tell is not None else None
        if update is not None:
            cause = {} if step.event is None else {"event": dict(step.event)}
            transaction.publish(f"{self._name}:news", _text({"id": aggregate_id, **update, **cause}))

    def _write(self, transaction: BufferedTransaction, keys: _Keys, aggregate_id: str, before: Document, change: Change) -> None:
        """Store a change. A separately stored part is written only if it has changed."""
        if change.drops_entries or not change.document:
            transaction.delete(keys.entries)
        elif self._has_entries:
            entries.write(transaction, keys.entries, before, change.document)
        document = self._without_entries(change.document)
        document_key, *apart_keys = keys.parts
        if document:
            transaction.set(document_key, _text({part: value for part, value in document.items() if part not in self._apart}))
        else:
            transaction.delete(document_key)
            transaction.delete(keys.address)
        for part, key in zip(self._apart, apart_keys, strict=True):
            content = document.get(part)
            if content is None and transaction.get(key) is not None:
                transaction.delete(key)
            elif content is not None and content != before.get(part):
                transaction.set(key, _text(content))
        member = _member(aggregate_id)
        for index, score in change.places.items():
            transaction.zadd(f"{keys.prefix}:index:{index}", member, score)

    @_waits_for_eviction
    def mark_ends(self, partitions: Iterable[Partition]) -> None:
        """Record that the consumer is at the end of these partitions now. `ReadResult.lag_ms` is computed from this."""
        marks: dict[Any, Any] = {f"{topic}:{number}": reads.now_ms() for topic, number in partitions}
        if marks:
            with _guarded():
                self._client.hset(f"{self._prefix()}:ends", mapping=marks)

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
        ask: dict[str, Any] = {"name": self._name, "fresh": str(Generation(self._shape, 1)), "kind": kind}
        ask["parts"] = self._apart if whole else ()
        if reference is not None:
            ask |= {"field": reference.field, "other": reference.kind}
        if entries:
            ask["entries"] = entries
        if extra_key is not None:
            ask["extra_key"] = extra_key
        if isinstance(wanted, Ranking):
            ask |= {"index": wanted.index, "skip": wanted.skip, "limit": wanted.limit}
            if wanted.beside is not None:
                ask |= {"beside": wanted.beside, "beside_limit": reads.BESIDE_MAX}
            if wanted.before is not None:
                # Lua loses digits when it turns a large number into a string, so the score is passed as a string.
                ask |= {"before": _member(wanted.before), "score": str(wanted.score)}
        else:
            ask["ids"] = list(wanted)
        with _guarded():
            reply = self._reader.read(ask)
        # Long replies bypass the cache of parsed results.
        take_apart = reads.take_apart if len(reply) <= reads.CACHED_LENGTH_MAX else reads.take_apart.__wrapped__
        return take_apart(reply, self._shape, ask["parts"], refers=reference is not None)

    def documents(self, kind: str, aggregate_ids: Sequence[str]) -> list[Document | None]:
        """Return these documents with all their parts, and None for each missing one."""
        if not aggregate_ids:
            return []
        with _guarded():
            generation = self._current()
            keys = [key for aggregate_id in aggregate_ids for key in self._document_keys(generation, kind, aggregate_id)]
            texts = cast("list[str | None]", self._client.mget(keys))
        size = 1 + len(self._apart)
        documents = [self._join(texts[start : start + size]) for start in range(0, len(texts), size)]
        if self._has_entries and not self._lazy_entries:
            entries_keys = [self._entries_key(generation, kind, aggregate_id) for aggregate_id in aggregate_ids]
            with _guarded():
                entries.load_all(self._client, dict(zip(entries_keys, documents, strict=True)))
        return documents

    def cutoff(self, kind: str) -> Cutoff | None:
        """Return how far the documents of this kind have been evicted, or None if none was."""
        with _guarded():
            return Cutoff.parse(cast("str | None", self._client.get(f"{self._prefix()}:cutoff:{kind}")))

    def count_from(self, index: str, lowest_id: int) -> int:
        """Count the ids from `lowest_id` on in an index whose scores are all equal."""
        with _guarded():
            return int(self._client.zlexcount(f"{self._prefix()}:index:{index}", f"[{_member(str(lowest_id))}", "+"))

    def drop_parts(self, part: str, kind: str, index: str, keep: int) -> int:
        """Delete the separately stored `part` of each document with a lower id than the index's `keep`-th. Return the count."""
        with _guarded():
            prefix = self._prefix()
            last = cast("list[str]", self._client.zrevrange(f"{prefix}:index:{index}", keep - 1, keep - 1))
            if not last:
                return 0
            oldest_kept_id = int(last[0])
            dropped = 0
            for key in self._client.scan_iter(match=f"{prefix}:{part}:{kind}:*", count=DELETE_BATCH):
                if int(key.rpartition(":")[2]) < oldest_kept_id:  # A key ends with its document's id.
                    dropped += self._client.unlink(key)
        return dropped

    def scan(self, kind: str, cursor: str | None, count: int) -> tuple[list[str], str | None]:
        """Scan about `count` keys of Valkey, and return the ids of the documents among them, with the next cursor.

        The cursor is None at the start and at the end. A document that exists throughout a scan is returned at least once.
        """
        with _guarded():
            prefix = f"{self._prefix()}:document:{kind}:"
            reply = self._client.scan(int(cursor or 0), match=f"{prefix}*", count=count)
        next_cursor, keys = cast("tuple[int, list[str]]", reply)
        return [key.removeprefix(prefix) for key in keys], str(next_cursor) if next_cursor else None

    def misplaced(self, kind: str, changes: Mapping[str, Change]) -> set[str]:
        """Return the ids whose stored document equals the one in `changes`, but has other places in the indexes."""
        if not changes:
            return set()
        with _guarded():
            generation = self._current()
            # Read in one transaction, or a concurrent event could make a document and its places seem to disagree.
            pipe = self._client.pipeline(transaction=True)
            for aggregate_id, change in changes.items():
                pipe.mget(self._document_keys(generation, kind, aggregate_id))
                for index in change.places:
                    pipe.zscore(f"{self._name}:{generation}:index:{index}", _member(aggregate_id))
            replies = iter(pipe.execute())
        misplaced_ids = set()
        for aggregate_id, change in changes.items():
            texts, scores = next(replies), {index: next(replies) for index in change.places}
            if self._join(texts) == self._without_entries(change.document) and scores != change.places:
                misplaced_ids.add(aggregate_id)
        return misplaced_ids

    def note(self, name: str, value: Document) -> None:
        """Store metadata about the projection. It belongs to no generation, so it survives a rebuild."""
        with _guarded():
            self._client.set(f"{self._name}:{name}", json.dumps(value, ensure_ascii=False))

    def noted(self, name: str) -> Document | None:
        """Return what `note` has stored under this name, or None."""
        with _guarded():
            text = self._client.get(f"{self._name}:{name}")
        return json.loads(text) if text is not None else None

    @contextmanager
    def rebuild_lock(self, seconds: float, wait_seconds: float = 0) -> Iterator[Lock | None]:
        """Hold the lock that allows one rebuild at a time. It expires after `seconds`, unless the holder extends it.

        Yields None if another process still has it after `wait_seconds`.
        """
        with _guarded():
            lock = self._client.lock(f"{self._name}:rebuild", timeout=seconds, blocking_timeout=wait_seconds)
            if not lock.acquire():
                yield None
                return
            try:
                yield lock
            finally:
                with suppress(LockError):
                    lock.release()

    def next_generation(self, lock: Lock | None = None) -> "ProjectionStore":
        """Return a store for the generation after the live one, cleared of what an aborted rebuild may have left."""
        new_store = self.generation(Generation(self._shape, self.live_generation().number + 1))
        new_store.clear(lock)
        return new_store

    @_waits_for_eviction
    def swap(self) -> Generation:
        """Make this store's generation the live one, tell the caches so, and return the previous one."""
        assert self._generation is not None
        previous = self.live_generation()
        groups = (change_feed.EVERYTHING, change_feed.of_rebuild(self._name))
        with _guarded():
            pipe = self._client.pipeline(transaction=True)
            pipe.set(self._pointer, str(self._generation))
            pipe.publish(change_feed.CHANNEL, change_feed.encode(groups))
            pipe.execute()
        return previous

    def clear(self, lock: Lock | None = None) -> None:
        """Remove this store's generation. Raises DependencyDown, and deletes no more, once the rebuild `lock` is lost."""
        assert self._generation is not None
        with _guarded():
            self._unlink(self._client.scan_iter(match=f"{self._name}:{self._generation}:*", count=DELETE_BATCH), lock)

    def clear_others(self, lock: Lock | None = None) -> None:
        """Remove every generation but the live one. Requires the rebuild lock, because another worker may be building one."""
        live = str(self.live_generation())
        with _guarded():
            keys = self._client.scan_iter(match=f"{self._name}:*", count=DELETE_BATCH)
            labels = ((key, key.removeprefix(f"{self._name}:").partition(":")[0]) for key in keys)
            self._unlink((key for key, label in labels if label != live and LABEL.fullmatch(label)), lock)

    def _unlink(self, keys: Iterator[str], lock: Lock | None) -> None:
        while batch := list(islice(keys, DELETE_BATCH)):
            if lock is not None:
                lock.reacquire()  # This raises if the lock has expired, because the keys may then be another rebuild's.
            self._client.unlink(*batch)

    def generation(self, generation: Generation) -> "ProjectionStore":
        """Return a store that is pinned to one generation, and publishes no updates."""
        return ProjectionStore(
            self._client,
            self._name,
            self._shape,
            self._apart,
            generation=generation,
            has_entries=self._has_entries,
            lazy_entries=self._lazy_entries,
        )


def _text(value: Document) -> str:
    """Serialize to canonical JSON, so that a rebuilt projection can be compared with the live one byte by byte."""
    return _CANONICAL_JSON.encode(value)


def _member(aggregate_id: str) -> str:
    """Pad an id with zeros. Valkey orders members of equal score as strings, and this makes that their numeric order."""
    return f"{int(aggregate_id):019d}"
