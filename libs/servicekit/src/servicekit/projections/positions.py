"""Records how far the consumer of a projection (a read model in Valkey) has read each partition, and when it was at the end.

A position is a partition's next offset. This module only creates and reads positions. `writing` moves them, in the transaction
that changes the documents.
"""

from collections.abc import Iterable, Sequence
from typing import Any, cast

from redis import Redis

from servicekit.consuming.last_records import LastRecord
from servicekit.consuming.positions import Partition
from servicekit.projections import reads
from servicekit.projections.errors import guarded
from servicekit.projections.lifecycle import Generations


class StoredPositions:
    """The positions and ends in the generation that a store works on."""

    def __init__(self, client: Redis, generations: Generations) -> None:
        self._client = client
        self._generations = generations

    def get_or_create(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        """Return the positions of these partitions, after storing 0 for those that have none."""
        with guarded():
            keys = self._generations.current_keys()
            position_keys = {partition: keys.position(partition) for partition in partitions}
            pipe = self._client.pipeline(transaction=True)
            for key in position_keys.values():
                pipe.setnx(key, 0)
                pipe.get(key)
            replies = pipe.execute()  # Two for each partition: whether its key is new, and its position.
            new_partitions = [partition for partition, is_new in zip(position_keys, replies[::2], strict=True) if is_new]
            if new_partitions:
                # Discard ends that the consumer recorded after Valkey was emptied, but before it noticed the loss.
                self._client.hdel(keys.ends, *map(_field, new_partitions))
                self._mark_unread(keys.ends, new_partitions)
        return {partition: int(position) for partition, position in zip(position_keys, replies[1::2], strict=True)}

    def _mark_unread(self, ends_key: str, new_partitions: Sequence[Partition]) -> None:
        """Mark new partitions as not yet read to their ends. Readers could not tell that they exist otherwise.

        If the topic's partition 0 was read to its end, the new partition was added later. It starts empty, and so needs no mark.
        """
        for topic, number in new_partitions:
            first_end = cast("str | None", self._client.hget(ends_key, _field((topic, 0))))
            if int(first_end or 0) == reads.UNREAD:
                self._client.hsetnx(ends_key, _field((topic, number)), str(reads.UNREAD))

    def get(self, partitions: Sequence[Partition]) -> dict[Partition, int | None]:
        """Return the positions of these partitions, with None for those that have none."""
        if not partitions:
            return {}
        with guarded():
            keys = self._generations.current_keys()
            texts = self._client.mget([keys.position(partition) for partition in partitions])
        return {partition: int(text) if text is not None else None for partition, text in zip(partitions, texts, strict=True)}

    def last_records(self, partitions: Sequence[Partition]) -> dict[Partition, LastRecord | None]:
        if not partitions:
            return {}
        with guarded():
            keys = self._generations.current_keys()
            texts = cast("list[str | None]", self._client.mget([keys.last_record(partition) for partition in partitions]))
        return dict(zip(partitions, map(LastRecord.parse, texts), strict=True))

    def mark_ends(self, partitions: Iterable[Partition]) -> None:
        """Store the current time as the moment at which the consumer was at the end of these partitions."""
        marks: dict[Any, Any] = {_field(partition): reads.now_ms() for partition in partitions}
        if marks:
            with guarded():
                self._client.hset(self._generations.current_keys().ends, mapping=marks)


def _field(partition: Partition) -> str:
    """Return a partition's name in the hash of the ends."""
    topic, number = partition
    return f"{topic}:{number}"
