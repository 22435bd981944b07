"""Tests of encoding metadata records: Kafka's framing, the record versions that are written, and malformed input.

An encoded record begins with three varints: frame version, record type and record version, so `[2]` is the record version. The
cluster's `metadata.version` level decides which record versions are written; `METADATA_VERSION` is the newest level.
"""

import uuid

import pytest
from tinykraft.metadata.records import METADATA_VERSION, RECORD_VERSIONS, TYPES, decode_record, encode_record
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.metadata_records import (
    FeatureLevelRecord,
    PartitionRecord,
    RegisterBrokerRecord,
    TopicRecord,
)


def test_record_is_framed_as_in_kafka() -> None:
    """The bytes are Apache Kafka's own: frame version 1, type 12, version 0."""
    record = FeatureLevelRecord(name="metadata.version", feature_level=METADATA_VERSION)
    assert encode_record(record).hex() == "010c00116d657461646174612e76657273696f6e001e00"


@pytest.mark.parametrize("cls", TYPES.values(), ids=lambda cls: cls.__name__)
def test_every_record_type_survives_a_round_trip(cls: type[Record]) -> None:
    record = cls()
    assert decode_record(encode_record(record)) == record


def test_versions_follow_the_metadata_version() -> None:
    """At the newest level (Kafka's 4.3-IV0), `RECORD_VERSIONS` lists the types that are written in a version above 0."""
    assert encode_record(RegisterBrokerRecord())[2] == RECORD_VERSIONS[RegisterBrokerRecord] == 4
    assert encode_record(PartitionRecord())[2] == 2
    assert encode_record(TopicRecord(name="t", topic_id=uuid.UUID(int=1)))[2] == 0
    assert all(TYPES[cls.API_KEY] is cls for cls in RECORD_VERSIONS)


# Malformed records, named after the faulty part. Type 2 is TopicRecord.
BAD = {
    "nothing": b"",
    "cut": b"\x01",
    "long number": b"\x81\x80\x80\x80\x80\x80\x01\x02\x00",
    "frame 0": b"\x00\x02\x00",
    "frame 2": b"\x02\x02\x00",
    "type": b"\x01\x7f\x00",
    "version": b"\x01\x02\x09",
    "no body": b"\x01\x02\x00",
    "short body": b"\x01\x02\x00\x05ab",
}


@pytest.mark.parametrize("value", BAD.values(), ids=BAD.keys())
def test_malformed_record_is_rejected(value: bytes) -> None:
    with pytest.raises(MalformedMessage):
        decode_record(value)


@pytest.mark.parametrize(
    ("level", "versions"),
    [(7, [1, 0]), (8, [2, 0]), (16, [2, 0]), (17, [3, 1]), (22, [3, 1]), (23, [3, 2]), (29, [3, 2]), (30, [4, 2])],
)
def test_the_metadata_version_chooses_the_version_of_a_record(level: int, versions: list[int]) -> None:
    assert [encode_record(record, level)[2] for record in (RegisterBrokerRecord(), PartitionRecord())] == versions


def test_fields_beyond_the_metadata_version_are_still_encoded() -> None:
    """Level 7 has no directories or eligible leader replicas, but a record that has them must not lose them."""
    record = PartitionRecord(replicas=[1], directories=[uuid.UUID(int=500)], eligible_leader_replicas=[1])
    assert decode_record(encode_record(record, 7)) == record
