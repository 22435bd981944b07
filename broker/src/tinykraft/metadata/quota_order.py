"""Orders the entities and values in responses about quotas as Kafka does, which iterates over Java's ``HashMap``.

The protocol promises no order, but test suites of clients compare with Kafka's. Within one bucket of the map, Kafka's order
depends on the history of the map, so it may differ here.
"""

from collections.abc import Callable, Collection
from functools import lru_cache
from typing import TypeVar

from tinykraft.metadata.quotas import CLIENT_ID, IP, USER, Entity

Item = TypeVar("Item")
HASHED_CHARACTERS = 100  # Hashing longer names in full would stall the event loop.
DEFAULT_MAP_SIZE = 12  # The entries that fit into the 16 buckets with which a map starts by default.
_MASK = 2**32 - 1
_RANKS = {CLIENT_ID: 0, USER: 1, IP: 2}


@lru_cache(256)  # The types and the keys recur in every entity.
def string_hash(text: str | None) -> int:
    """Return ``String.hashCode``, without its sign; 0 for None."""
    value = 0
    for character in (text or "")[:HASHED_CHARACTERS]:
        value = (31 * value + ord(character)) & _MASK
    return value


def entity_hash(entity: Entity) -> int:
    """Return ``ClientQuotaEntity.hashCode``, without its sign."""
    return (31 + sum(string_hash(kind) ^ string_hash(name) for kind, name in entity)) & _MASK


def ordered_parts(entity: Entity) -> Entity:
    return tuple(sorted(entity, key=lambda part: _RANKS.get(part[0], len(_RANKS))))


def in_map_order(items: Collection[Item], hash_of: Callable[[Item], int], size: int = 0) -> list[Item]:
    """Sort by bucket in a map of at least `size` entries. A map doubles its buckets when it is more than three quarters full."""
    buckets = 1
    while 4 * max(size, len(items)) > 3 * buckets:
        buckets *= 2
    return sorted(items, key=lambda item: ((value := hash_of(item)) ^ value >> 16) % buckets)
