"""Former import paths of this package, and their current ones. `tinykraft_wire.aliases` explains the rows."""

ALIASES = {
    "tinykraft_wire.client._unread_records": "tinykraft_wire.client.unread_records",
    "tinykraft_wire.client.offers:Question": "tinykraft_wire.client.offers:Condition",
    "tinykraft_wire.protocol.codegen:UUIDS_KEPT": "tinykraft_wire.protocol.codegen:UUIDS_CACHED",
    "tinykraft_wire.protocol.compiler:UUIDS_KEPT": "tinykraft_wire.protocol.codegen:UUIDS_CACHED",
    "tinykraft_wire.record.batch:HEADER_BYTES": "tinykraft_wire.record.batch:HEADER_SIZE",
    "tinykraft_wire.record.batch:iter_headers": "tinykraft_wire._retired:iter_headers",
    "tinykraft_wire.record.batch:whole_batches_end": "tinykraft_wire._retired:whole_batches_end",
    "tinykraft_wire.record.builder:builder_like": "tinykraft_wire._retired:builder_like",
}
