"""Applies events to a projection (a read model in Valkey). A batch takes one transaction, and one event is a batch of one.

The documents, their places (scores) in the indexes, and the positions (each partition's next offset) change in one optimistic
transaction (WATCH and MULTI), and only if the stored positions are the expected ones. So two consumers cannot both apply a
record, and an emptied or restored Valkey takes its positions back along with its documents.

An event cannot be applied to a document that was evicted (see `eviction`). Its id is noted as stale instead.
"""

import json
import random
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import wraps
from typing import Any, TypeVar, cast

from redis import Redis, WatchError

from servicekit.consuming.last_records import to_text
from servicekit.consuming.positions import BatchRefused, DependencyDown, NewerShape, PositionMoved, Step, StoreFull
from servicekit.projections import entries
from servicekit.projections.documents import Change, Decide, DocumentFormat, Tell
from servicekit.projections.errors import guarded
from servicekit.projections.generations import Generation
from servicekit.projections.keys import DocumentKeys, GenerationKeys, ProjectionKeys, index_member
from servicekit.projections.lifecycle import Generations
from servicekit.projections.reads import Cutoff, Document, may_be_evicted
from servicekit.projections.transaction import BufferedTransaction
from servicekit.runtime import change_feed

TRIES_MAX = 20  # How many times a change is tried while other writers keep changing the keys that it watches.
_BATCH_TRIES_MAX = 2  # A batch watches many keys, so it is more likely to be overtaken again than a single event.
YIELD_SECONDS = 0.002
# A rebuild that finds Valkey full waits this long between its tries, for the workers to evict documents.
EVICTION_WAIT_SECONDS = 0.4
# With canonical JSON, a rebuilt projection can be compared with the live one byte by byte.
_to_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), sort_keys=True).encode
_Method = TypeVar("_Method", bound=Callable[..., Any])
Aggregate = tuple[str, str]  # The kind of an object, such as "article", and its id.


@dataclass(slots=True)
class Effect:
    """What an event or a merge does to the document of one aggregate. A merge has no `step` and no `event_ms`."""

    aggregate: Aggregate
    decide: Decide
    step: Step | None = None  # It ends with the event's own record, whose offset is therefore `step.next - 1`.
    event_ms: int | None = None
    needs: entries.Needs | None = None  # Without it, all entries or none are loaded, which only works outside a batch.


class _Overtaken(DependencyDown):
    """Other writers have changed a watched key during every try of a transaction."""


def waits_for_eviction(method: _Method) -> _Method:
    """Let a rebuild's write wait a few seconds for room. The live consumer pauses by itself, but a rebuild would be lost.

    The method's object needs the attribute `_generations`.
    """

    @wraps(method)
    def waiting(self: Any, *arguments: Any, **keywords: Any) -> Any:
        is_rebuild = self._generations.pinned is not None
        for _ in range(TRIES_MAX if is_rebuild else 0):
            with suppress(StoreFull):
                return method(self, *arguments, **keywords)
            time.sleep(EVICTION_WAIT_SECONDS)
        return method(self, *arguments, **keywords)

    return cast("_Method", waiting)


class Writer:
    """Changes the documents of the generation that a store works on. `tell` builds the update that live pages are sent."""

    def __init__(
        self, client: Redis, keys: ProjectionKeys, document_format: DocumentFormat, generations: Generations, tell: Tell | None
    ) -> None:
        self._client = client
        self._keys = keys
        self._format = document_format
        self._generations = generations
        self._tell = tell
        # The live generation as of the last write. The next write assumes it, and is retried if the pointer has changed.
        self._assumed_live = generations.first

    @waits_for_eviction
    def apply(self, steps: Sequence[Step], effects: Sequence[Effect]) -> None:
        """Apply the effects of events in order, and move the positions. `steps` has one step for each partition.

        Raises PositionMoved unless each step's `expected` is stored, and NewerShape if a newer release has rebuilt the
        projection. Raises BatchRefused if several events cannot be applied together, but perhaps one by one.
        """
        has_several = len(effects) > 1
        try:
            self._transact(steps, effects, _BATCH_TRIES_MAX if has_several else TRIES_MAX)
        except (_Overtaken, StoreFull) as error:
            if has_several:
                raise BatchRefused from error
            raise

    def merge(self, effect: Effect) -> Document | None:
        """Change a document without an event, and return the result."""
        try:
            return self._transact([], [effect], TRIES_MAX)[0]
        except (NewerShape, StoreFull):
            # Nothing can be stored now, but the caller can still use the document.
            change = effect.decide(None)
            return change.document if change is not None else None

    def _transact(self, steps: Sequence[Step], effects: Sequence[Effect], tries: int) -> list[Document | None]:
        """Read, change and write, and begin again if another writer came in between. Return the document after each effect."""
        moves = [step for step in steps if not step.is_repeated]  # A replayed dead letter neither checks nor moves a position.
        aggregates = {effect.aggregate for effect in effects}
        for attempt in range(tries):
            generation = self._generations.pinned or self._assumed_live
            keys = self._keys.of(generation)
            keys_of = {aggregate: keys.document(*aggregate) for aggregate in aggregates}
            with guarded(), suppress(WatchError), self._client.pipeline(transaction=True) as pipe:
                transaction = BufferedTransaction(pipe)
                self._load(transaction, keys, keys_of, moves, effects)
                self._check_generation(generation, transaction.get(self._keys.pointer))
                _move_positions(transaction, keys, moves)
                documents = [self._apply_effect(transaction, keys, keys_of[effect.aggregate], effect) for effect in effects]
                transaction.commit()
                return documents
            time.sleep(random.random() * YIELD_SECONDS * attempt)  # Backoff with jitter separates two conflicting writers.
        raise _Overtaken(f"valkey: {tries} transactions in a row were overtaken by others")

    def _apply_effect(
        self, transaction: BufferedTransaction, keys: GenerationKeys, its_keys: DocumentKeys, effect: Effect
    ) -> Document | None:
        """Change one document in the transaction, and return the result."""
        kind, aggregate_id = effect.aggregate
        document = self._get_document(transaction, its_keys)
        if self._format.has_entries and document is not None:
            self._add_entries(transaction, its_keys.entries, document, effect.needs)
        is_evicted = document is None and may_be_evicted(aggregate_id, Cutoff.parse(transaction.get(keys.cutoff(kind))))
        skips_event = is_evicted and effect.step is not None
        change = None if skips_event else effect.decide(document)  # For an event, this calls the service's handler.
        if skips_event or (is_evicted and change is not None):
            # A document that a merge brings back is stale too, because it may predate an event that was skipped.
            transaction.zadd(keys.stale(kind), aggregate_id, time.time_ns() // 1000)
        if self._generations.pinned in (None, self._assumed_live):  # Nobody reads a generation that is being rebuilt.
            transaction.invalidate(*self._changed_groups(effect, document or {}, change))
        if change is not None:
            self._set_document(transaction, its_keys, document or {}, change)
            member = index_member(aggregate_id)
            for index, score in change.places.items():
                transaction.zadd(keys.index(index), member, score)
            document = change.document
        if (step := effect.step) is None:
            return document
        if not step.is_repeated and effect.event_ms is not None:
            transaction.set(keys.last_event_ms, str(effect.event_ms))
        if document is not None:
            _set_address(transaction, its_keys.address, step)
            if change is not None or not step.is_restated:  # A republished state that changes nothing is no news.
                self._publish(transaction, step, aggregate_id, document)
        return document

    def _load(
        self,
        transaction: BufferedTransaction,
        keys: GenerationKeys,
        keys_of: Mapping[Aggregate, DocumentKeys],
        moves: Sequence[Step],
        effects: Sequence[Effect],
    ) -> None:
        """Watch and read all that the effects will need, so that they take no round trips of their own."""
        position_keys = [keys.position((step.topic, step.partition)) for step in moves]
        document_keys = [key for its_keys in keys_of.values() for key in its_keys.parts]
        replays = [effect for effect in effects if effect.step is not None and effect.step.is_repeated]
        address_keys = [keys_of[effect.aggregate].address for effect in replays]
        cutoff_keys = [keys.cutoff(kind) for kind, _ in keys_of]
        transaction.load(watched=[self._keys.pointer, *position_keys, *document_keys, *address_keys], unwatched=cutoff_keys)
        if self._format.has_entries and len(effects) > 1:
            documents = {its_keys.entries: self._get_document(transaction, its_keys) or {} for its_keys in keys_of.values()}
            needs = [(keys_of[effect.aggregate].entries, effect.needs) for effect in effects if effect.needs is not None]
            entries.load_needed(transaction, documents, needs)

    def _check_generation(self, generation: Generation, pointer: str | None) -> None:
        """Raise NewerShape or WatchError if the store follows the live generation, and that is not `generation`."""
        live = self._assumed_live = self._generations.parse_pointer(pointer)
        if self._generations.pinned is not None:
            return
        if live.shape > self._format.shape:
            raise NewerShape
        if live != generation:
            raise WatchError("the projection was swapped")

    def _get_document(self, transaction: BufferedTransaction, its_keys: DocumentKeys) -> Document | None:
        texts = [transaction.get(key) for key in its_keys.parts]
        return self._format.join(texts) if any(texts) else None

    def _add_entries(self, transaction: BufferedTransaction, key: str, document: Document, needs: entries.Needs | None) -> None:
        """Load entries from the hash `key` into the document, in place."""
        if needs is not None:
            entries.load_needed(transaction, {key: document}, [(key, needs)])
        elif not self._format.lazy_entries:
            entries.load_all(self._client, {key: document})

    def _set_document(self, transaction: BufferedTransaction, its_keys: DocumentKeys, before: Document, change: Change) -> None:
        """Store the new document. A separately stored part is written only if it has changed."""
        if change.drops_entries or not change.document:
            transaction.delete(its_keys.entries)
        elif self._format.has_entries:
            entries.write(transaction, its_keys.entries, before, change.document)
        document, apart = self._format.without_entries(change.document), self._format.apart
        document_key, *apart_keys = its_keys.parts
        if document:
            transaction.set(document_key, _to_json({part: value for part, value in document.items() if part not in apart}))
        else:
            transaction.delete(document_key)
            transaction.delete(its_keys.address)
        for part, key in zip(apart, apart_keys, strict=True):
            content = document.get(part)
            if content is None and transaction.get(key) is not None:
                transaction.delete(key)
            elif content is not None and content != before.get(part):
                transaction.set(key, _to_json(content))

    def _changed_groups(self, effect: Effect, before: Document, change: Change | None) -> list[str]:
        """Return the cache groups that an effect ends. Even an event that changes no document gives it a new address."""
        document_group = change_feed.of_document(self._keys.name, *effect.aggregate)
        if effect.step is None:
            if change is None:
                return []
            # Any reader can cause a merge that restores a large part or loads entries, which must not end all cached lists.
            changed_parts = {part for part in {*before, *change.document} if before.get(part) != change.document.get(part)}
            if changed_parts and changed_parts <= {*self._format.apart, entries.PART}:
                return [document_group]
        return [document_group, change_feed.of_projection(self._keys.name)]

    def _publish(self, transaction: BufferedTransaction, step: Step, aggregate_id: str, document: Document) -> None:
        update = self._tell(document) if self._tell is not None else None
        if update is not None:
            cause = {} if step.event is None else {"event": dict(step.event)}
            transaction.publish(self._keys.news, _to_json({"id": aggregate_id, **update, **cause}))


def _move_positions(transaction: BufferedTransaction, keys: GenerationKeys, steps: Sequence[Step]) -> None:
    """Compare and set each position. Raises PositionMoved if another one than the expected is stored."""
    for step in steps:
        key = keys.position((step.topic, step.partition))
        position = transaction.get(key)
        if position is None or int(position) != step.expected:
            raise PositionMoved(f"{step.topic}-{step.partition}: stored {position}, expected {step.expected}")
        transaction.set(key, str(step.next))
        transaction.set(keys.last_record((step.topic, step.partition)), to_text(step.last_record))


def _set_address(transaction: BufferedTransaction, key: str, step: Step) -> None:
    """Store where in Kafka a document's last event is, even if a merge had already made the event's change."""
    # A replayed event is rarely the last, so it does not overwrite a stored address.
    if not step.is_repeated or transaction.get(key) is None:
        transaction.set(key, f"{step.topic}:{step.partition}:{step.next - 1}")
