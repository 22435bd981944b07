"""Client quotas as the metadata image holds them (KIP-546): for each entity, its limits by name.

Leaves out: which of them applies to a client (`server.quotas`), which may be set (`controller.quotas`).
"""

from collections.abc import Iterable
from typing import Protocol

USER, CLIENT_ID, IP = "user", "client-id", "ip"
PRODUCER_BYTE_RATE, CONSUMER_BYTE_RATE = "producer_byte_rate", "consumer_byte_rate"
# Pairs of a type and a name, in the order of the types. The name None is the default of its type.
Entity = tuple[tuple[str, str | None], ...]


class EntityPart(Protocol):
    """A pair as messages and records have it."""

    entity_type: str
    entity_name: str | None


def entity_of(parts: Iterable[EntityPart]) -> Entity:
    return tuple(sorted(((one.entity_type, one.entity_name) for one in parts), key=lambda pair: pair[0]))
