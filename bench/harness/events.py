"""Generates records like an application's events: a UUID as the key, a JSON value of about 100 bytes, and often a header.

Unlike random bytes of one size, they can be compressed and compacted, and a broker's check has every field to read.
"""

import json
import random
import uuid
from collections.abc import Iterator
from typing import NamedTuple

from tinykraft_wire.record.records import Header

# The mean size of a value. The sizes vary by half of it in both directions.
VALUE_BYTES = 100
WORDS = ("the", "a", "of", "and", "meeting", "Friday", "photos", "thanks", "question", "room", "bring", "next", "week", "club")
# More than a batch holds, so that no codec finds a whole value twice.
DISTINCT_VALUES = 5000


class Event(NamedTuple):
    """The arguments of `RecordBatchBuilder.append` after the timestamp."""

    key: bytes | None
    value: bytes
    headers: tuple[Header, ...] = ()


def events(count: int, key_count: int) -> Iterator[Event]:
    """Yield `count` events that use each of `key_count` keys equally often, in random order. Every call yields the same."""
    rng = random.Random(0)
    distinct_keys = [str(uuid.UUID(int=rng.getrandbits(128))).encode() for _ in range(key_count)]
    keys = [distinct_keys[index % key_count] for index in range(count)]
    rng.shuffle(keys)
    values = [_json_value(rng) for _ in range(min(count, DISTINCT_VALUES))]
    for index, key in enumerate(keys):
        headers = (("type", b"posted"),) if index % 2 else ()
        yield Event(key, values[index % len(values)], headers)


def _json_value(rng: random.Random) -> bytes:
    size = rng.randint(VALUE_BYTES // 2, VALUE_BYTES * 3 // 2)
    fields = {"id": rng.randrange(10**9), "author": rng.randrange(10**4), "text": ""}
    text_length = size - len(json.dumps(fields))
    text = " ".join(rng.choices(WORDS, k=text_length))
    return json.dumps(fields | {"text": text[:text_length]}).encode()
