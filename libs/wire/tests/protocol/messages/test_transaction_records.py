"""Tests the key and value of `__transaction_state` against bytes that are derived from Kafka's message definitions.

The partitions stand between HEAD and TIMES. Version 1 is flexible (KIP-482): it has varint lengths, and ends with the number of
tagged fields, followed by each one's tag, size and value.
"""

import pytest
from tinykraft_wire.protocol.codec import decode, encode
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.transaction_records import PartitionsSchema, TransactionLogKey, TransactionLogValue

# Producer id 7, epoch 2, timeout 60000 and state Ongoing; then the times of the last update and of the start.
HEAD, TIMES = "0000000000000007 0002 0000ea60 01", "0000000000000200 0000000000000100"
ORDERS = [PartitionsSchema(topic="t", partition_ids=[3])]
TAGGED = {"previous_producer_id": 5, "next_producer_id": 9, "client_transaction_version": 2, "next_producer_epoch": 1}


def value(partitions: list[PartitionsSchema] | None, **tagged: int) -> TransactionLogValue:
    return TransactionLogValue(
        producer_id=7,
        producer_epoch=2,
        transaction_timeout_ms=60_000,
        transaction_status=1,
        transaction_partitions=partitions,
        transaction_last_update_timestamp_ms=512,
        transaction_start_timestamp_ms=256,
        **tagged,
    )


@pytest.mark.parametrize(
    ("record", "version", "hex_text"),
    [
        (TransactionLogKey(transactional_id="tx"), 0, "0002 7478"),
        (value(ORDERS), 0, f"{HEAD} 00000001 0001 74 00000001 00000003 {TIMES}"),
        (value(None), 0, f"{HEAD} ffffffff {TIMES}"),
        (value(ORDERS), 1, f"{HEAD} 02 02 74 02 00000003 00 {TIMES} 00"),
        (value(None, **TAGGED), 1, f"{HEAD} 00 {TIMES} 04 0008 0000000000000005 0108 0000000000000009 0202 0002 0302 0001"),
    ],
)
def test_transaction_record_encodes_to_and_decodes_from_the_expected_bytes(record: Record, version: int, hex_text: str) -> None:
    assert b"".join(encode(record, version)) == bytes.fromhex(hex_text)
    assert decode(type(record), version, bytes.fromhex(hex_text)) == record
