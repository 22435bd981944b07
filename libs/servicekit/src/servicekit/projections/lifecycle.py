"""Keeps track of a projection's generations: finds the live one, switches to a rebuilt one, and removes the others.

A generation is one copy of the projection (a read model in Valkey), and its shape is the version of its document format. A
pointer in Valkey names the live one. A rebuild takes a lock, fills a new generation, and then switches to it with a single write
of that pointer.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import islice
from typing import cast

from redis import Redis
from redis.exceptions import LockError
from redis.lock import Lock

from servicekit.projections.errors import guarded
from servicekit.projections.generations import OLDEST_SHAPE, Generation
from servicekit.projections.keys import GenerationKeys, ProjectionKeys
from servicekit.runtime import change_feed
from servicekit.runtime.valkey_names import CHANGES_CHANNEL

DELETE_BATCH = 500


class Generations:
    """The generations of one projection, for a release that writes `shape`.

    `pinned` is the generation that a rebuild works on. If it is None, the store follows the live one.
    """

    def __init__(self, client: Redis, keys: ProjectionKeys, shape: int, pinned: Generation | None) -> None:
        self._client = client
        self._keys = keys
        self._shape = shape
        self.pinned = pinned
        self.first = Generation(shape, 1)  # It counts as live while there is no pointer.

    def create_pointer(self) -> None:
        """Unless there is a pointer, point to the data that an earlier release has written, or else to a new generation."""
        with guarded():
            if self._client.get(self._keys.pointer) is not None:
                return
            candidates = [Generation(shape, 1) for shape in range(self._shape - 1, OLDEST_SHAPE, -1)]
            candidates.append(Generation(OLDEST_SHAPE, int(self._client.get(self._keys.oldest_pointer) or 1)))
            builds = [build for build in candidates if self._client.exists(self._keys.of(build).last_event_ms)]
            self._client.set(self._keys.pointer, str(builds[0] if builds else self.first), nx=True)

    def parse_pointer(self, label: str | None) -> Generation:
        return Generation.parse(label) if label is not None else self.first

    def live(self) -> Generation:
        with guarded():
            return self.parse_pointer(cast("str | None", self._client.get(self._keys.pointer)))

    def current_keys(self) -> GenerationKeys:
        """Return the keys of the pinned generation, or else of the live one, which takes a round trip."""
        return self._keys.of(self.pinned or self.live())

    @contextmanager
    def lock(self, seconds: float, wait_seconds: float) -> Iterator[Lock | None]:
        """Hold the rebuild lock, or yield None if another process still has it after `wait_seconds`."""
        with guarded():
            lock = self._client.lock(self._keys.rebuild_lock, timeout=seconds, blocking_timeout=wait_seconds)
            if not lock.acquire():
                yield None
                return
            try:
                yield lock
            finally:
                with suppress(LockError):
                    lock.release()

    def switch_to(self, generation: Generation) -> Generation:
        """Make a generation the live one, tell the caches so, and return the previous one."""
        previous = self.live()
        groups = (change_feed.EVERYTHING, change_feed.of_rebuild(self._keys.name))
        with guarded():
            pipe = self._client.pipeline(transaction=True)
            pipe.set(self._keys.pointer, str(generation))
            pipe.publish(CHANGES_CHANNEL, change_feed.encode(groups))
            pipe.execute()
        return previous

    def remove(self, generation: Generation, lock: Lock | None) -> None:
        with guarded():
            self._unlink(self._client.scan_iter(match=self._keys.of(generation).pattern, count=DELETE_BATCH), lock)

    def remove_all_but_live(self, lock: Lock | None) -> None:
        live = str(self.live())
        with guarded():
            keys = self._client.scan_iter(match=self._keys.pattern, count=DELETE_BATCH)
            self._unlink((key for key in keys if self._keys.label_in(key) not in (None, live)), lock)

    def _unlink(self, keys: Iterator[str], lock: Lock | None) -> None:
        while batch := list(islice(keys, DELETE_BATCH)):
            if lock is not None:
                lock.reacquire()  # This raises if the lock has expired, because the keys may then be another rebuild's.
            self._client.unlink(*batch)
