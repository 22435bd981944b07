"""Handles metadata records that this broker stores but does not use: delegation tokens and the ZooKeeper migration state.

They are kept in snapshots for the Apache Kafka nodes that the cluster has or may get.
"""

from typing import Any

from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages import metadata_records as records

# The type of a record, and the values of the fields that identify it.
Key = tuple[Any, ...]
FIELDS: dict[type[Record], tuple[str, ...]] = {  # The passthrough record types, and the names of their identifying fields.
    records.DelegationTokenRecord: ("token_id",),
    records.ZkMigrationStateRecord: (),
}
# A removal record has the same identifying fields as the record that it removes.
REMOVALS: dict[type[Record], type[Record]] = {
    records.RemoveDelegationTokenRecord: records.DelegationTokenRecord,
}


def passthrough_change(record: Record) -> tuple[Key, Record | None] | None:
    """Return (key, record) to store, (key, None) for a removal, or None if the record is not of a passthrough type."""
    cls = REMOVALS.get(type(record), type(record))
    if cls not in FIELDS:
        return None
    key = (cls, *(getattr(record, name) for name in FIELDS[cls]))
    return key, None if type(record) in REMOVALS else record
