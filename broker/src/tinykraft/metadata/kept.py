"""Metadata that this broker stores but does not use: quotas, ACLs, delegation tokens.

It is kept for the Apache Kafka nodes that the cluster has, had or will have.
"""

from typing import Any

from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages import metadata_records as records

# The type of a record, and the fields that tell it from others of its type.
Key = tuple[Any, ...]
FIELDS: dict[type[Record], tuple[str, ...]] = {
    records.ClientQuotaRecord: ("entity", "key"),
    records.AccessControlEntryRecord: ("id",),
    records.DelegationTokenRecord: ("token_id",),
    records.ZkMigrationStateRecord: (),
}
# These have the same fields as what they remove. A quota is removed by one of its own type.
REMOVALS: dict[type[Record], type[Record]] = {
    records.RemoveAccessControlEntryRecord: records.AccessControlEntryRecord,
    records.RemoveDelegationTokenRecord: records.DelegationTokenRecord,
}


def kept_change(record: Record) -> tuple[Key, Record | None] | None:
    """What a record sets, or removes when that is None; None for a record that sets nothing of this kind."""
    cls = REMOVALS.get(type(record), type(record))
    if cls not in FIELDS:
        return None
    key = (cls, *(_hashable(getattr(record, name)) for name in FIELDS[cls]))
    is_removed = type(record) in REMOVALS or getattr(record, "remove", False)
    return key, None if is_removed else record


def _hashable(value: Any) -> Any:
    """The parts of a quota's entity have no order."""
    return frozenset((one.entity_type, one.entity_name) for one in value) if isinstance(value, list) else value
