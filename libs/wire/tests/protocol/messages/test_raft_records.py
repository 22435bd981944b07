"""Tests the KRaft control records against bytes that Apache Kafka 4.3.1 wrote to its metadata log and bootstrap snapshot."""

from sample_messages import body_bytes
from tinykraft_wire.protocol.codec import decode
from tinykraft_wire.protocol.messages.raft_records import LeaderChangeMessage, SnapshotFooterRecord, SnapshotHeaderRecord, Voter
from tinykraft_wire.protocol.types import ZERO_UUID


def test_leader_change_record_matches_kafkas_bytes() -> None:
    data = bytes.fromhex("00000000000102000000010002000000010000")
    value = LeaderChangeMessage(leader_id=1, voters=[Voter(voter_id=1)], granting_voters=[Voter(voter_id=1)])
    assert value.voters[0].voter_directory_id == ZERO_UUID
    assert decode(LeaderChangeMessage, 0, data) == value
    assert body_bytes(value, 0) == data


def test_snapshot_header_and_footer_match_kafkas_bytes() -> None:
    # A header is a 2-byte version, an 8-byte timestamp and an empty list of tagged fields. A footer has no timestamp.
    assert decode(SnapshotHeaderRecord, 0, bytes(11)) == SnapshotHeaderRecord()
    assert body_bytes(SnapshotHeaderRecord(last_contained_log_timestamp=1), 0) == bytes(9) + b"\x01\x00"
    assert decode(SnapshotFooterRecord, 0, bytes(3)) == SnapshotFooterRecord()
