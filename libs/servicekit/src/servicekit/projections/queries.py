"""Answers questions about the documents and indexes of a projection (a read model in Valkey), and writes nothing.

`read` serves HTTP requests, with the script in `reads`. The other methods use plain commands, and serve jobs such as the
comparison and the eviction. `ProjectionStore` documents their arguments.
"""

from collections.abc import Mapping, Sequence
from typing import Any, cast

from redis import Redis

from servicekit.projections import entries, reads
from servicekit.projections.documents import Change, DocumentFormat
from servicekit.projections.errors import guarded
from servicekit.projections.keys import ProjectionKeys, index_member
from servicekit.projections.lifecycle import Generations
from servicekit.projections.reads import Cutoff, Document, Ranking, ReadResult, Reference
from servicekit.runtime.valkey_names import VERSION_NOTES_HEAD


class Queries:
    """Reads the generation that a store works on. Only `read` always reads the live one."""

    def __init__(self, client: Redis, keys: ProjectionKeys, document_format: DocumentFormat, generations: Generations) -> None:
        self._client = client
        self._reader = reads.Reader(client)
        self._names = {"name": keys.name, "pointer": keys.pointer, "full": keys.full, "notes_head": VERSION_NOTES_HEAD}
        self._format = document_format
        self._generations = generations

    def read(
        self,
        kind: str,
        wanted: Sequence[str] | Ranking,
        *,
        reference: Reference | None,
        whole: bool,
        entry_names: Sequence[str],
        extra_key: str | None,
    ) -> ReadResult:
        """Build the argument of the script in `reads`, run it, and parse its reply."""
        ask: dict[str, Any] = {**self._names, "fresh": str(self._generations.first), "kind": kind}
        ask["parts"] = self._format.apart if whole else ()
        if reference is not None:
            ask |= {"field": reference.field, "other": reference.kind}
        if entry_names:
            ask["entries"] = entry_names
        if extra_key is not None:
            ask["extra_key"] = extra_key
        if isinstance(wanted, Ranking):
            ask |= {"index": wanted.index, "skip": wanted.skip, "limit": wanted.limit}
            if wanted.beside is not None:
                ask |= {"beside": wanted.beside, "beside_limit": reads.BESIDE_MAX}
            if wanted.before is not None:
                # Lua loses digits when it turns a large number into a string, so the score is passed as a string.
                ask |= {"before": index_member(wanted.before), "score": str(wanted.score)}
        else:
            ask["ids"] = list(wanted)
        with guarded():
            reply = self._reader.read(ask)
        # Long replies bypass the cache of parsed results.
        take_apart = reads.take_apart if len(reply) <= reads.CACHED_LENGTH_MAX else reads.take_apart.__wrapped__
        return take_apart(reply, self._format.shape, ask["parts"], refers=reference is not None)

    def documents(self, kind: str, aggregate_ids: Sequence[str]) -> list[Document | None]:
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
        with guarded():
            key = self._generations.current_keys().cutoff(kind)
            return Cutoff.parse(cast("str | None", self._client.get(key)))

    def count_from(self, index: str, lowest_id: int) -> int:
        with guarded():
            key = self._generations.current_keys().index(index)
            return int(self._client.zlexcount(key, f"[{index_member(str(lowest_id))}", "+"))

    def scan(self, kind: str, cursor: str | None, count: int) -> tuple[list[str], str | None]:
        with guarded():
            names = self._generations.current_keys()
            reply = self._client.scan(int(cursor or 0), match=names.part_pattern("document", kind), count=count)
        next_cursor, keys = cast("tuple[int, list[str]]", reply)
        prefix = names.part_prefix("document", kind)
        return [key.removeprefix(prefix) for key in keys], str(next_cursor) if next_cursor else None

    def misplaced(self, kind: str, changes: Mapping[str, Change]) -> set[str]:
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
