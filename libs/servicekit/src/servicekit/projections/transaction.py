"""An optimistic Valkey transaction (WATCH and MULTI) that buffers its writes, and lets later reads see them.

So each event of a batch finds what the events before it have written, without a round trip. The commit sends only the last value
of each key, in as few commands as possible, because a command costs the client more than it costs the server.
"""

import json
import math
from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, cast

from redis.client import Pipeline

from servicekit.runtime import change_feed
from servicekit.runtime.valkey_names import CHANGES_CHANNEL

HashField = tuple[str, str]  # The key of a hash, and the name of a field in it.
# Valkey has no command that reads from several hashes. This script takes a JSON list of HashFields, and returns one of values.
_READ_FIELDS = """
local values = {}
for index, field in ipairs(cjson.decode(ARGV[1])) do
    values[index] = redis.call('HGET', field[1], field[2]) or cjson.null
end
return cjson.encode(values)
"""


class BufferedTransaction:
    """One attempt at a transaction on `pipe`. The methods that write are named after Valkey's commands."""

    def __init__(self, pipe: Pipeline) -> None:
        self._pipe = pipe
        # What has been read, with the writes so far. None stands for a missing value.
        self._strings: dict[str, str | None] = {}
        self._hashes: dict[str, dict[str, str | None]] = defaultdict(dict)
        # What the commit will send. None removes a field of a hash, or a member of a sorted set.
        self._deleted_keys: set[str] = set()
        self._new_strings: dict[str, str] = {}
        self._new_fields: dict[str, dict[str, str | None]] = defaultdict(dict)
        self._new_scores: dict[str, dict[str, float | None]] = defaultdict(dict)
        self._messages: list[tuple[str, str]] = []
        self._changed_groups: set[str] = set()

    def load(self, *, watched: Iterable[str], unwatched: Iterable[str]) -> None:
        """Read these keys for `get`. The commit fails if another client changes a watched one."""
        watched_keys = set(watched)
        self._pipe.watch(*watched_keys)  # type: ignore[no-untyped-call]
        keys = list(watched_keys.union(unwatched))
        texts = cast("list[str | None]", self._pipe.mget(keys))  # While watching, commands return their results at once.
        self._strings.update(zip(keys, texts, strict=True))

    def load_fields(self, fields: Iterable[HashField]) -> None:
        """Read these fields for `hget`, in one round trip, or in none if all of them are known. Call `load` first."""
        unknown = [(key, name) for key, name in fields if key not in self._deleted_keys and name not in self._hashes[key]]
        if not unknown:
            return
        reply: Any = self._pipe.eval(_READ_FIELDS, 0, json.dumps(unknown, ensure_ascii=False))
        for (key, name), text in zip(unknown, json.loads(reply), strict=True):
            self._hashes[key][name] = text

    def get(self, key: str) -> str | None:
        return self._strings[key]

    def hget(self, key: str, name: str) -> str | None:
        return self._hashes[key].get(name)

    def set(self, key: str, text: str) -> None:
        self._strings[key] = self._new_strings[key] = text

    def delete(self, key: str) -> None:
        """Delete a string or a hash."""
        self._deleted_keys.add(key)
        self._strings[key] = None
        self._new_strings.pop(key, None)
        self._hashes.pop(key, None)
        self._new_fields.pop(key, None)

    def hset(self, key: str, name: str, text: str | None) -> None:
        """Set a field of a hash, or remove it if `text` is None."""
        self._hashes[key][name] = self._new_fields[key][name] = text

    def zadd(self, key: str, member: str, score: float | None) -> None:
        """Set a member's score in a sorted set, or remove the member if `score` is None."""
        # Valkey would refuse the whole ZADD, with the other members in it, and still run the rest of the transaction.
        if score is not None and math.isnan(float(score)):
            raise ValueError(f"the score of {member} in {key} must be a number, found {score}")
        self._new_scores[key][member] = score

    def publish(self, channel: str, message: str) -> None:
        self._messages.append((channel, message))

    def invalidate(self, *groups: str) -> None:
        """Name cache groups for the feed of changes. One message has those of the whole transaction."""
        self._changed_groups.update(groups)

    def commit(self) -> None:
        """Send all writes in one round trip. Raises WatchError, and writes nothing, if a watched key has changed."""
        pipe = self._pipe
        pipe.multi()
        if self._deleted_keys:  # These go first, because a key may have been written again after its deletion.
            pipe.delete(*self._deleted_keys)
        if self._new_strings:
            pipe.mset(self._new_strings)
        for key, fields in self._new_fields.items():
            written, removed = _written_and_removed(fields)
            if written:
                pipe.hset(key, mapping=written)
            if removed:
                pipe.hdel(key, *removed)
        for key, scores in self._new_scores.items():
            written, removed = _written_and_removed(scores)
            if written:
                pipe.zadd(key, written)
            if removed:
                pipe.zrem(key, *removed)
        if self._changed_groups:
            pipe.publish(CHANGES_CHANNEL, change_feed.encode(self._changed_groups))
        for channel, message in self._messages:
            pipe.publish(channel, message)
        pipe.execute()


def _written_and_removed(values: Mapping[str, object]) -> tuple[dict[Any, Any], list[str]]:
    written = {name: value for name, value in values.items() if value is not None}
    return written, [name for name in values if name not in written]
