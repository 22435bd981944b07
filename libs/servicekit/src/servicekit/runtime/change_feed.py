"""The feed of changes: a Valkey Pub/Sub channel on which writers tell caches what they have to drop (ADR 0203).

A message lists cache groups (RFC 9875), with spaces between. A cached response belongs to the groups of all data that it was
made of. A projection publishes in the transaction that changes its documents. The owner of a row publishes after its commit,
and so before the writer gets a response (`servicekit.outbox.changes`). A message has only ids, and Valkey stores none.
"""

from collections.abc import Iterable

EVERYTHING = "*"  # Every response belongs to this group.


def of_subject(subject: int | str) -> str:
    """Return the group that changes with each event about this subject, as soon as the event's publisher has committed it."""
    return f"subject:{subject}"


def of_publisher(service: str) -> str:
    """Return the group that changes with any subject of this service. A list needs it while its read model lags or is down."""
    return f"{service}:subjects"


def of_noted_versions(service: str) -> str:
    """Return the group that changes when this service commits a version that it has noted, such as an edit or a deletion."""
    return f"{service}:noted-versions"


def of_document(projection: str, kind: str, aggregate_id: int | str) -> str:
    """Return the group that changes when a projection applies an event to this document, or repairs it."""
    return f"{projection}:{kind}:{aggregate_id}"


def of_projection(projection: str) -> str:
    """Return the group that changes with any document of a projection, and so with any of its lists."""
    return projection


def of_rebuild(projection: str) -> str:
    """Return the group that says that a projection was replaced by a rebuilt one, whose events nobody was told about."""
    return f"{projection}:rebuilt"


def of_member(member_id: int) -> str:
    """Return the group that changes when a member's tokens are revoked."""
    return f"member:{member_id}"


def encode(groups: Iterable[str]) -> str:
    return " ".join(sorted(groups))


def decode(message: bytes) -> list[str]:
    return message.decode().split()
