"""A projection in Valkey: one JSON document per aggregate, sorted indexes, and the positions, changed in one transaction.

Invariants: a document changes only together with the position of the record that changed it, and only when the position was
the expected one, so nothing is applied twice by two consumers, skipped, or lost with an emptied or older Valkey. All keys
belong to a generation; a rebuilt one replaces the live one with a single write of the pointer.
"""

import json
import random
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, cast

from redis import Redis, RedisError, WatchError
from redis.client import Pipeline
from redis.exceptions import LockError, OutOfMemoryError
from redis.lock import Lock

from servicekit.consuming import reads
from servicekit.consuming.generations import LABEL, OLDEST_SHAPE, Generation
from servicekit.consuming.positions import DependencyDown, NewerShape, Partition, PositionMoved, Step, StoreFull
from servicekit.consuming.reads import Ranking, ReadResult, Reference

TIMEOUT_SECONDS = 2.0
# How many times a change is retried when another writer changes the same document.
TRIES_MAX = 20
YIELD_SECONDS = 0.002
DELETE_BATCH = 500
Document = reads.Document


@dataclass
class Change:
    """The effect of an event: the aggregate's new document, or an empty one to remove it, and its places in sorted indexes."""

    document: Document
    # Index name -> score, or None to have no place there.
    places: dict[str, float | None] = field(default_factory=dict)


Decide = Callable[[Document | None], Change | None]
# The message for subscribers of the projection, made from a document after an event; None if nothing changed for them.
Tell = Callable[[Document], Document | None]


def replace_document(change: Callable[[Document], Change], before: Document | None, after: Document) -> Change:
    """`change(after)`, which also leaves the indexes where only `before` had a place, such as the lists of a former board."""
    former: Iterable[str] = ()
    # A damaged document says nothing about its places, and has to be replaced all the same.
    with suppress(LookupError, TypeError, ValueError, AttributeError):
        former = change(before).places if before else ()
    made = change(after)
    return Change(made.document, {**dict.fromkeys(former), **made.places})


def connect(url: str) -> "Redis":
    """A client with short time-outs: its callers handle an unavailable Valkey."""
    return Redis.from_url(
        url, decode_responses=True, socket_timeout=TIMEOUT_SECONDS, socket_connect_timeout=TIMEOUT_SECONDS, retry_on_timeout=False
    )


@contextmanager
def _guarded() -> Iterator[None]:
    try:
        yield
    except OutOfMemoryError as error:
        raise StoreFull from error
    except RedisError as error:
        raise DependencyDown(f"valkey: {error}") from error


class ProjectionStore:
    """See the module.

    `shape`: of the documents that are written here. `apart`: parts of a document that have a key of their own, because most who
    read the document do without. `tell`: its news are published after each event, on the channel `NAME:news`, for pages that are
    open. `generation`: a fixed one while it is being built; else the live one, whatever it is then.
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
    ) -> None:
        self._client = client
        self._reader = reads.Reader(client)
        self._name = name
        self._shape = shape
        self._apart = tuple(apart)
        self._tell = tell
        self._generation = generation
        # The live one when it was last looked at.
        self._known = Generation(shape, 1)

    # Names.

    @property
    def _pointer(self) -> str:
        return f"{self._name}:live"

    def adopt(self) -> None:
        """Write the pointer where there is none: to the projection that a release before wrote, or to a new one. NewerShape."""
        with _guarded():
            if self._client.get(self._pointer) is None:
                former = [Generation(shape, 1) for shape in range(self._shape - 1, OLDEST_SHAPE, -1)]
                # Before there were shapes the pointer was a number with another name.
                former.append(Generation(OLDEST_SHAPE, int(self._client.get(f"{self._name}:generation") or 1)))
                found = [one for one in former if self._client.exists(f"{self._name}:{one}:last-event-ms")]
                self._client.set(self._pointer, str(found[0] if found else Generation(self._shape, 1)), nx=True)
        if self.live_generation().shape > self._shape:
            raise NewerShape

    def live_generation(self) -> Generation:
        with _guarded():
            return self._parse_pointer(cast("str | None", self._client.get(self._pointer)))

    def _parse_pointer(self, label: str | None) -> Generation:
        return Generation.parse(label) if label is not None else Generation(self._shape, 1)

    def is_current(self) -> bool:
        """Whether the live generation has the present shape."""
        return self.live_generation().shape >= self._shape

    def _current(self) -> Generation:
        return self._generation if self._generation is not None else self.live_generation()

    def _prefix(self) -> str:
        return f"{self._name}:{self._current()}"

    def _document_keys(self, generation: Generation, kind: str, aggregate_id: str) -> list[str]:
        """Of the document, and of its parts that are apart."""
        parts = ("document", *self._apart)
        return [f"{self._name}:{generation}:{generation.key(part, kind, aggregate_id)}" for part in parts]

    def _join(self, texts: Sequence[str | None]) -> Document | None:
        """The document in the texts of its keys."""
        document, *apart = reads.parse(texts)
        return reads.complete(document, self._apart, apart)

    @staticmethod
    def _position_key(prefix: str, partition: Partition) -> str:
        return f"{prefix}:position:{partition[0]}:{partition[1]}"

    # Writing.

    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        """The stored positions; those that have none begin at 0."""
        with _guarded():
            prefix = self._prefix()
            keys = {partition: self._position_key(prefix, partition) for partition in partitions}
            pipe = self._client.pipeline(transaction=True)
            for key in keys.values():
                pipe.setnx(key, 0)
                pipe.get(key)
            answers = pipe.execute()
            begun = [f"{topic}:{number}" for (topic, number), is_new in zip(keys, answers[::2], strict=True) if is_new]
            if begun:
                # An emptied Valkey was marked as read to the end before the loss was noticed.
                self._client.hdel(f"{prefix}:ends", *begun)
        return {partition: int(position) for partition, position in zip(keys, answers[1::2], strict=True)}

    def positions(self, partitions: Sequence[Partition]) -> dict[Partition, int | None]:
        """The stored positions as they are; None where there is none."""
        if not partitions:
            return {}
        with _guarded():
            prefix = self._prefix()
            found = self._client.mget([self._position_key(prefix, partition) for partition in partitions])
        return {partition: int(text) if text is not None else None for partition, text in zip(partitions, found, strict=True)}

    def apply(self, step: Step, kind: str, aggregate_id: str, decide: Decide, event_ms: int) -> None:
        """Change a document and take the step. PositionMoved when the position is not the expected one."""
        self._transact((kind, aggregate_id), decide, step, event_ms)

    def skip(self, step: Step) -> None:
        """Take the step without any effect."""
        self._transact(None, None, step, None)

    def merge(self, kind: str, aggregate_id: str, decide: Decide) -> Document | None:
        """Change a document without a record, from an origin's response; returns the resulting document."""
        try:
            return self._transact((kind, aggregate_id), decide, None, None)
        except (NewerShape, StoreFull):
            # Return the document without storing it.
            change = decide(None)
            return change.document if change is not None else None

    def _transact(
        self, aggregate: tuple[str, str] | None, decide: Decide | None, step: Step | None, event_ms: int | None
    ) -> Document | None:
        with _guarded():
            for tried in range(TRIES_MAX):
                with self._client.pipeline(transaction=True) as pipe:
                    try:
                        return self._attempt(pipe, aggregate, decide, step, event_ms)
                    except WatchError:
                        # A random pause separates two writers that keep overtaking each other.
                        time.sleep(random.random() * YIELD_SECONDS * tried)
        raise DependencyDown(f"valkey: {TRIES_MAX} transactions in a row were overtaken by others")

    def _attempt(
        self,
        pipe: "Pipeline",
        aggregate: tuple[str, str] | None,
        decide: Decide | None,
        step: Step | None,
        event_ms: int | None,
    ) -> Document | None:
        generation = self._generation or self._known
        prefix = f"{self._name}:{generation}"
        moves = step is not None and not step.is_repeated
        # The live consumer changes this key with each record, so a repeated step does not watch it.
        position_key = self._position_key(prefix, (step.topic, step.partition)) if step is not None and moves else self._pointer
        document_keys = self._document_keys(generation, *aggregate) if aggregate is not None else []
        pipe.watch(self._pointer, position_key, *document_keys)  # type: ignore[no-untyped-call]
        # While watching, commands return their results at once.
        answers = cast("list[str | None]", pipe.mget(self._pointer, position_key, *document_keys))
        pointer, position, *texts = answers
        self._known = self._parse_pointer(pointer)
        if self._generation is None and self._known.shape > self._shape:
            raise NewerShape
        if self._generation is None and self._known != generation:
            raise WatchError("the projection was swapped")
        if step is not None and moves and (position is None or int(position) != step.expected):
            raise PositionMoved(f"{step.topic}-{step.partition}: stored {position}, expected {step.expected}")
        document = self._join(texts) if texts else None
        change = decide(document) if decide is not None else None
        pipe.multi()
        if change is not None and aggregate is not None:
            self._write(pipe, generation, aggregate, document or {}, change)
        if step is not None and moves:
            pipe.set(position_key, step.next)
            if event_ms is not None:
                pipe.set(f"{prefix}:last-event-ms", event_ms)
        if step is not None and aggregate is not None and (change is not None or document is not None):
            # Also when it changes nothing, because its origin was asked before it came. A repeated one is hardly the last.
            address = f"{step.topic}:{step.partition}:{step.next - 1}"
            pipe.set(f"{prefix}:{generation.key('event', *aggregate)}", address, nx=step.is_repeated)
            if change is not None or not step.is_restated:
                self._publish(pipe, aggregate[1], change.document if change is not None else document or {})
        pipe.execute()
        return change.document if change is not None else document

    def _publish(self, pipe: "Pipeline", aggregate_id: str, document: Document) -> None:
        news = self._tell(document) if self._tell is not None else None
        if news is not None:
            pipe.publish(f"{self._name}:news", _text({"id": aggregate_id, **news}))

    def _write(
        self, pipe: "Pipeline", generation: Generation, aggregate: tuple[str, str], before: Document, change: Change
    ) -> None:
        document_key, *apart_keys = self._document_keys(generation, *aggregate)
        if change.document:
            pipe.set(document_key, _text({part: value for part, value in change.document.items() if part not in self._apart}))
        else:
            pipe.delete(document_key, f"{self._name}:{generation}:{generation.key('event', *aggregate)}")
        for part, key in zip(self._apart, apart_keys, strict=True):
            found = change.document.get(part)
            if found is None:
                pipe.delete(key)
            elif found != before.get(part):
                pipe.set(key, _text(found))
        member = _member(aggregate[1])
        for index, score in change.places.items():
            index_key = f"{self._name}:{generation}:index:{index}"
            if score is None:
                pipe.zrem(index_key, member)
            else:
                pipe.zadd(index_key, {member: score})

    def mark_ends(self, partitions: Iterable[Partition]) -> None:
        """The consumer is at the end of these partitions: the projection has all present events."""
        marks: dict[Any, Any] = {f"{topic}:{number}": reads.now_ms() for topic, number in partitions}
        if marks:
            with _guarded():
                self._client.hset(f"{self._prefix()}:ends", mapping=marks)

    # Reading.

    def read(
        self, kind: str, wanted: Sequence[str] | Ranking, *, reference: Reference | None = None, whole: bool = False
    ) -> ReadResult:
        """Documents by ids or places, each with the one it refers to. `whole`: with all separately stored parts."""
        ask: dict[str, Any] = {"name": self._name, "fresh": str(Generation(self._shape, 1)), "kind": kind}
        ask["parts"] = self._apart if whole else ()
        if reference is not None:
            ask |= {"field": reference.field, "other": reference.kind}
        if isinstance(wanted, Ranking):
            ask |= {"index": wanted.index, "skip": wanted.skip, "limit": wanted.limit}
            if wanted.beside is not None:
                ask |= {"beside": wanted.beside, "beside_limit": reads.BESIDE_MAX}
            if wanted.before is not None:
                # In Lua a large number loses digits when it becomes a text.
                ask |= {"before": _member(wanted.before), "score": str(wanted.score)}
        else:
            ask["ids"] = list(wanted)
        with _guarded():
            answer = self._reader.read(ask)
        take_apart = reads.take_apart if len(answer) <= reads.CACHED_LENGTH_MAX else reads.take_apart.__wrapped__
        return take_apart(answer, self._shape, ask["parts"], refers=reference is not None)

    def documents(self, kind: str, aggregate_ids: Sequence[str]) -> list[Document | None]:
        """Whole documents."""
        if not aggregate_ids:
            return []
        with _guarded():
            generation = self._current()
            keys = [key for one in aggregate_ids for key in self._document_keys(generation, kind, one)]
            texts = cast("list[str | None]", self._client.mget(keys))
        size = 1 + len(self._apart)
        return [self._join(texts[first : first + size]) for first in range(0, len(texts), size)]

    # Comparing and pruning.

    def drop_parts(self, part: str, kind: str, index: str, keep: int) -> int:
        """Remove a separately stored part of all documents except the newest `keep` of an index; returns how many had it."""
        with _guarded():
            prefix = self._prefix()
            last = cast("list[str]", self._client.zrevrange(f"{prefix}:index:{index}", keep - 1, keep - 1))
            if not last:
                return 0
            oldest, dropped = int(last[0]), 0
            for key in self._client.scan_iter(match=f"{prefix}:{part}:{kind}:*", count=DELETE_BATCH):
                if int(key.rpartition(":")[2]) < oldest:
                    dropped += self._client.unlink(key)
        return dropped

    def scan(self, kind: str, cursor: str | None, count: int) -> tuple[list[str], str | None]:
        """Ids of some documents of a kind, about `count` keys of Valkey further on, and the next cursor; None at both ends.

        A document that exists all the time is returned at least once.
        """
        with _guarded():
            prefix = f"{self._prefix()}:document:{kind}:"
            answer = self._client.scan(int(cursor or 0), match=f"{prefix}*", count=count)
        following, keys = cast("tuple[int, list[str]]", answer)
        return [key.removeprefix(prefix) for key in keys], str(following) if following else None

    def misplaced(self, kind: str, changes: Mapping[str, Change]) -> set[str]:
        """Ids of unchanged documents whose places in the indexes are wrong."""
        if not changes:
            return set()
        with _guarded():
            generation = self._current()
            # In one step: a document and its places always change together.
            pipe = self._client.pipeline(transaction=True)
            for aggregate_id, change in changes.items():
                pipe.mget(self._document_keys(generation, kind, aggregate_id))
                for index in change.places:
                    pipe.zscore(f"{self._name}:{generation}:index:{index}", _member(aggregate_id))
            answers = iter(pipe.execute())
        found = set()
        for aggregate_id, change in changes.items():
            texts, scores = next(answers), {index: next(answers) for index in change.places}
            if self._join(texts) == change.document and scores != change.places:
                found.add(aggregate_id)
        return found

    def note(self, name: str, value: Document) -> None:
        """Store data about the projection outside its generations."""
        with _guarded():
            self._client.set(f"{self._name}:{name}", json.dumps(value, ensure_ascii=False))

    def noted(self, name: str) -> Document | None:
        with _guarded():
            text = self._client.get(f"{self._name}:{name}")
        return json.loads(text) if text is not None else None

    # Generations.

    @contextmanager
    def rebuild_lock(self, seconds: float, wait_seconds: float = 0) -> Iterator[Lock | None]:
        """The lock of the worker that builds the next generation; it expires unless extended in time. None: taken."""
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

    def next_generation(self) -> "ProjectionStore":
        """An empty generation next to the live one."""
        built = self.generation(Generation(self._shape, self.live_generation().number + 1))
        built.clear()
        return built

    def swap(self) -> Generation:
        """Make this generation the live one; returns the previous one."""
        assert self._generation is not None
        before = self.live_generation()
        with _guarded():
            self._client.set(self._pointer, str(self._generation))
        return before

    def clear(self) -> None:
        """Remove everything of this generation."""
        assert self._generation is not None
        with _guarded():
            self._unlink(self._client.scan_iter(match=f"{self._name}:{self._generation}:*", count=DELETE_BATCH))

    def clear_others(self) -> None:
        """Remove every generation but the live one. Requires the rebuild lock, because another worker may be building one."""
        live = str(self.live_generation())
        with _guarded():
            keys = self._client.scan_iter(match=f"{self._name}:*", count=DELETE_BATCH)
            labels = ((key, key.removeprefix(f"{self._name}:").partition(":")[0]) for key in keys)
            self._unlink(key for key, label in labels if label != live and LABEL.fullmatch(label))

    def _unlink(self, keys: Iterable[str]) -> None:
        batch: list[str] = []
        for key in keys:
            batch.append(key)
            if len(batch) >= DELETE_BATCH:
                self._client.unlink(*batch)
                batch.clear()
        if batch:
            self._client.unlink(*batch)

    def generation(self, generation: Generation) -> "ProjectionStore":
        """A store for a fixed generation, whose changes are not published."""
        return ProjectionStore(self._client, self._name, self._shape, self._apart, generation=generation)


def _text(value: Document) -> str:
    """One form for one content: a rebuilt projection can be compared byte by byte."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"), sort_keys=True)


def _member(aggregate_id: str) -> str:
    """Ids in an index have one length, so that their order as texts is their order as numbers."""
    return f"{int(aggregate_id):019d}"
