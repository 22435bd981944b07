"""Tests of the records of `__transaction_state`, against bytes written out by hand from Kafka's schemas.

`level` is the cluster's feature level `transaction.version`. Level 0 writes the plain value format, and higher levels write the
flexible format, whose tagged fields hold what version 2 of the transaction protocol (KIP-890) needs.
"""

import pytest
from tinykraft.transaction import records
from tinykraft.transaction.metadata import State, TransactionMetadata
from tinykraft_wire.protocol.codec import MalformedMessage

KEY = bytes.fromhex("0000 0003 617070")  # The key type 0, and the transactional id "app" with its length.
# Producer id, epoch, timeout, state, partitions, start time, update time, client version, previous and next producer id.
PREPARED = TransactionMetadata(7, 32767, 1000, State.PREPARE_COMMIT, frozenset({("t", 2), ("t", 0)}), 16, 32, 2, 7, 9)
# Version, producer id, epoch, time-out and state; the partitions; the times of the update and the start; then the tags.
PLAIN = "0000 0000000000000007 7fff 000003e8 02  00000001 0001 74 00000002 00000000 00000002  0000000000000020 0000000000000010"
FLEXIBLE = "0001 0000000000000007 7fff 000003e8 02  02 02 74 03 00000000 00000002 00  0000000000000020 0000000000000010"
# Each is a tag number, a length and a value: the previous producer id, the next producer id, and the client version.
TAGS = "00 08 0000000000000007  01 08 0000000000000009  02 02 0002"


def test_level_0_record_has_no_tagged_fields() -> None:
    assert (records.encode_key("app"), records.encode_value(PREPARED, 0)) == (KEY, bytes.fromhex(PLAIN))
    without = PREPARED._replace(client_version=0, previous_producer_id=-1, next_producer_id=-1)
    assert records.decode(KEY, bytes.fromhex(PLAIN)) == ("app", without)


@pytest.mark.parametrize("level", [1, 2])
def test_higher_levels_write_the_tagged_fields_of_version_2(level: int) -> None:
    assert records.encode_value(PREPARED, level) == bytes.fromhex(f"{FLEXIBLE} 03 {TAGS}")  # 03 is the number of tags.


def test_the_last_epoch_is_stored_in_tag_4() -> None:
    bumped, value = PREPARED._replace(last_epoch=32766), bytes.fromhex(f"{FLEXIBLE} 04 {TAGS} 04 02 7ffe")
    assert (records.encode_value(bumped, 2), records.decode(KEY, value)) == (value, ("app", bumped))
    assert records.encode_value(bumped, 0) == bytes.fromhex(PLAIN)


def test_tags_of_later_releases_are_passed_over() -> None:
    # Five tags, of which 3 and 9 are unknown.
    assert records.decode(KEY, bytes.fromhex(f"{FLEXIBLE} 05 {TAGS} 03 02 0000  09 01 ff")) == ("app", PREPARED)


def test_an_empty_id_has_null_for_its_partitions() -> None:
    empty = TransactionMetadata(7, 0, 1000)
    value = records.encode_value(empty, 0)
    # Byte 16 is the state, and a length of -1 follows for the partitions.
    assert (value[16:21], records.decode(KEY, value)[1]) == (bytes.fromhex("00 ffffffff"), empty)


def test_a_state_that_is_never_written_is_malformed() -> None:
    with pytest.raises(MalformedMessage, match="'app' has state 6"):
        records.decode(KEY, records.encode_value(PREPARED._replace(state=State.DEAD), 0))


def test_unknown_key_type_or_value_version_is_named_in_the_error() -> None:
    with pytest.raises(MalformedMessage, match=r"^the key has type 258, and only 0 is known$"):
        records.check_known(b"\1\2\3", None)
    with pytest.raises(MalformedMessage, match=r"^the value has version 2, and only 0 and 1 are known$"):
        records.check_known(KEY, b"\0\2\3")
