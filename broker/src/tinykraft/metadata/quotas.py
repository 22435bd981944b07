"""Defines how the metadata image identifies the owner of a client quota (KIP-546): a user, a client id, both, or an IP.

`server.quotas` decides which quota applies to a client, and `controller.quotas` which may be set.
"""

from collections.abc import Iterable
from typing import Protocol

USER, CLIENT_ID, IP = "user", "client-id", "ip"
PRODUCER_BYTE_RATE, CONSUMER_BYTE_RATE = "producer_byte_rate", "consumer_byte_rate"
# A quota's owner as sorted (type, name) pairs: (("client-id", "app"), ("user", "alice")). The name None is the type's default.
Entity = tuple[tuple[str, str | None], ...]


class EntityPart(Protocol):
    entity_type: str
    entity_name: str | None


def entity_of(parts: Iterable[EntityPart]) -> Entity:
    """Return the entity of these parts. As in Kafka, the last name counts for a type that is repeated."""
    return tuple(sorted({part.entity_type: part.entity_name for part in parts}.items()))
