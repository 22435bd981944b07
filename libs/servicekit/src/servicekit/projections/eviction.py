"""Removes old documents from a projection (a read model of JSON documents in Valkey) when Valkey nears `maxmemory` (ADR 0098).

Valkey's own eviction policies would remove positions and indexes as readily as documents, so it runs with `noeviction`, and each
service decides what it can spare. `Evictor` watches the memory, a service's `Policy` chooses the documents, and `EvictingStore`
removes them. Several workers may do so at once: a document is removed only if it is still the one that was chosen.
A document's `kind` is its type, such as "article". The `Cutoff` of a kind is a watermark: ids below it may have been evicted.
An event for an evicted document is skipped, and its id is marked as stale, until the policy reloads the document from its owner.
"""

import json
import logging
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol, Self, cast

from django.conf import settings

from servicekit.consuming.positions import DependencyDown
from servicekit.projections import reads
from servicekit.projections.documents import Change, replace_document
from servicekit.projections.errors import guarded
from servicekit.projections.generations import Generation
from servicekit.projections.keys import index_member
from servicekit.projections.projecting import configured_projection
from servicekit.projections.reads import Cutoff, Document
from servicekit.projections.store import ProjectionStore, connect
from servicekit.rest.problems import Unavailable

log = logging.getLogger(__name__)
# Shares of `maxmemory`. Eviction begins at START and goes on down to STOP. From FULL on, Valkey may refuse any write.
STOP, START, FULL = 0.8, 0.9, 0.98
# How often the memory is checked while more than half of it is used, and otherwise.
CHECK_SECONDS, IDLE_CHECK_SECONDS = 0.25, 3.0
# How long readers assume that Valkey is full after a worker has reported it. The consumer resumes within this time.
FULL_SECONDS = 10
# Deletes the documents that are unchanged since `evict` read them, and stores the new cutoff; does nothing if the cutoff has
# changed. It is a script with allow-oom, because a full Valkey refuses every transaction, even one that only deletes.
_EVICT = """#!lua flags=allow-oom
local ask, evicted = cjson.decode(ARGV[1]), 0
if (redis.call('GET', ask.cutoff_key) or '') ~= ask.former_cutoff then return 0 end
for _, document in ipairs(ask.documents) do
    if (redis.call('GET', document.keys[1]) or '') == document.text then
        local removed = redis.call('DEL', unpack(document.keys))
        for _, index in ipairs(document.indexes) do removed = removed + redis.call('ZREM', index, document.member) end
        if removed > 0 then evicted = evicted + 1 end
    end
end
if evicted > 0 and ask.cutoff ~= '' then redis.call('SET', ask.cutoff_key, ask.cutoff) end
return evicted
"""
_MARK_FULL = """#!lua flags=allow-oom
redis.call('SET', KEYS[1], 1, 'EX', ARGV[1])
"""
# Without allow-oom on purpose: a full Valkey may have refused the refreshed documents, so their ids must stay marked as stale.
_MARK_FRESH = """#!lua
for id, score in pairs(cjson.decode(ARGV[1])) do
    if tonumber(redis.call('ZSCORE', KEYS[1], id)) == score then redis.call('ZREM', KEYS[1], id) end
end
"""


class EvictingStore(ProjectionStore):
    """A store that can also evict documents. All methods raise DependencyDown if Valkey is not available."""

    def memory_share(self) -> float:
        """Return the share of `maxmemory` that is used, or 0 if Valkey has no limit."""
        with guarded():
            memory: Any = self._client.info("memory")
        limit = memory.get("maxmemory")
        return float((memory["used_memory"] - memory.get("mem_not_counted_for_evict", 0)) / limit) if limit else 0.0

    def generations(self) -> list[Self]:
        """Return stores for the live copy of the projection and for a rebuild's copy, or none if a newer release built it."""
        live = self.live_generation()
        shape, apart = self._format.shape, self._format.apart
        copies = (live, Generation(shape, live.number + 1)) if live.shape <= shape else ()
        return [type(self)(self._client, self._keys.name, shape, apart, generation=generation) for generation in copies]

    def lowest(self, index: str, skip: int, count: int, keep: int) -> list[tuple[str, int]]:
        """Return up to `count` (id, score) pairs, ascending. The index's `skip` lowest and `keep` highest are left out."""
        with guarded():
            key = self._generations.current_keys().index(index)
            stop = min(skip + count, self._client.zcard(key) - keep)
            entries: Any = self._client.zrange(key, skip, stop - 1, withscores=True) if stop > skip else []
        return [(str(int(member)), int(score)) for member, score in entries]

    def highest_id(self, index: str, score: int) -> int:
        """Return the highest id that has exactly this score, or 0."""
        with guarded():
            key = self._generations.current_keys().index(index)
            members: Any = self._client.zrevrangebyscore(key, score, score, 0, 1)
        return int(members[0]) if members else 0

    def evict(
        self,
        kind: str,
        aggregate_ids: Sequence[str],
        can_go: Callable[[Document], bool],
        change: Callable[[Document], Change],
        cutoff: Cutoff | None = None,
    ) -> int:
        """Remove the documents for which `can_go` is true, and their index entries according to `change`. Return their number.

        The stored cutoff is raised to `cutoff` atomically. Without `cutoff` it stays, so a later event may start a new document.
        """
        with guarded():
            keys = self._generations.current_keys()
            cutoff_key = keys.cutoff(kind)
            all_keys = [keys.document(kind, aggregate_id) for aggregate_id in aggregate_ids]
            main_keys = [its_keys.parts[0] for its_keys in all_keys]  # The other keys hold a document's separately stored parts.
            former_cutoff, *texts = cast("list[str | None]", self._client.mget([cutoff_key, *main_keys]))
            documents = []
            for aggregate_id, its_keys, text, document in zip(aggregate_ids, all_keys, texts, reads.parse(texts), strict=True):
                if document is not None and can_go(document):
                    to_delete = [*its_keys.parts, its_keys.address, its_keys.entries]
                    # Replacing the document with an empty one yields the names of all indexes that list it.
                    indexes = [keys.index(index) for index in replace_document(change, document, {}).places]
                    documents.append({"keys": to_delete, "text": text, "indexes": indexes, "member": index_member(aggregate_id)})
            if not documents:
                return 0
            if cutoff is not None and (stored_cutoff := Cutoff.parse(former_cutoff)):
                cutoff = Cutoff(max(cutoff.id, stored_cutoff.id), max(cutoff.score, stored_cutoff.score))
            arguments = {
                "documents": documents,
                "cutoff_key": cutoff_key,
                "former_cutoff": former_cutoff or "",
                "cutoff": str(cutoff or ""),
            }
            return int(self._client.eval(_EVICT, 0, json.dumps(arguments, ensure_ascii=False)))

    def mark_full(self) -> None:
        """Tell readers for the next FULL_SECONDS that the consumer may be unable to write (`ReadResult.is_full`)."""
        with guarded():
            self._client.eval(_MARK_FULL, 1, self._keys.full, FULL_SECONDS)

    def stale(self, kind: str, count: int) -> dict[str, float]:
        """Return the ids whose events were skipped because they were evicted, each with the time of the skip, oldest first."""
        with guarded():
            entries: Any = self._client.zrange(self._generations.current_keys().stale(kind), 0, count - 1, withscores=True)
        return dict(entries)

    def mark_fresh(self, kind: str, stale: Mapping[str, float]) -> None:
        """Forget what `stale` has returned, except for the ids that have missed another event since."""
        with guarded():
            self._client.eval(_MARK_FRESH, 1, self._generations.current_keys().stale(kind), json.dumps(stale))


class Policy(Protocol):
    """What a service does about a shortage of memory. Each call does a short step, and returns whether more is left to do."""

    def evict(self, store: EvictingStore) -> bool:
        """Remove some documents."""

    def refresh(self, store: EvictingStore) -> bool:
        """Reload the documents of some stale ids. Raises Unavailable if a service that owns the data is down."""


class Evictor:
    """The component of a worker that keeps Valkey from filling up with this service's projection."""

    def __init__(self, policy: Policy) -> None:
        self.name = "eviction"
        projection = configured_projection()
        self._store = EvictingStore(connect(settings.VALKEY_URL), settings.SERVICE, projection.shape, projection.apart)
        self._policy = policy
        self._is_evicting = self._has_warned = False

    def problem(self) -> str | None:
        """Return None, because the consumer reports a Valkey that is down or stays full."""
        return None

    def run(self, stop: threading.Event) -> None:
        pause, logged_level = 0.0, logging.NOTSET
        while not stop.wait(pause):
            try:
                pause, logged_level = self.step(), logging.NOTSET
            except Exception as error:
                # Not even a damaged document may end the worker, whose consumer can go on without this component.
                is_outage = isinstance(error, DependencyDown | Unavailable)
                level = logging.WARNING if is_outage else logging.ERROR
                if level > logged_level:  # Failures in a row are logged once, but an outage must not hide a bug.
                    log.log(level, "eviction is paused: %s", error, exc_info=not is_outage)
                pause, logged_level = IDLE_CHECK_SECONDS, max(level, logged_level)

    def step(self) -> float:
        """Evict or refresh a batch of documents, and return how many seconds to wait before the next step."""
        share = self._store.memory_share()
        if share >= START and not self._has_warned:
            log.warning("valkey uses %.0f %% of its maxmemory (BOARD_VALKEY_MAXMEMORY); evicting old documents", share * 100)
        # Hysteresis: both flags turn on at START, and stay on down to STOP. Eviction also ends when the policy has nothing left.
        self._has_warned = share >= (STOP if self._has_warned else START)
        self._is_evicting = share >= (STOP if self._is_evicting else START) and self._policy.evict(self._store)
        if self._is_evicting:
            return 0
        if share >= FULL:
            self._store.mark_full()
        elif self._policy.refresh(self._store):
            return 0
        return CHECK_SECONDS if share > 1 / 2 else IDLE_CHECK_SECONDS
