"""Metadata that this broker stores but does not use: delegation tokens.

It is kept for the Apache Kafka nodes that the cluster has, had or will have.
"""

from typing import Any

from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages import metadata_records as records

# The type of a record, and the fields that tell it from others of its type.
Key = tuple[Any, ...]
FIELDS: dict[type[Record], tuple[str, ...]] = {
    records.DelegationTokenRecord: ("token_id",),
    records.ZkMigrationStateRecord: (),
}
# These have the same fields as what they remove.
REMOVALS: dict[type[Record], type[Record]] = {
    records.RemoveDelegationTokenRecord: records.DelegationTokenRecord,
}


def passthrough_change(record: Record) -> tuple[Key, Record | None] | None:
    """What a record sets, or removes when that is None; None for a record that sets nothing of this kind."""
    cls = REMOVALS.get(type(record), type(record))
    if cls not in FIELDS:
        return None
    key = (cls, *(getattr(record, name) for name in FIELDS[cls]))
    return key, None if type(record) in REMOVALS else record
