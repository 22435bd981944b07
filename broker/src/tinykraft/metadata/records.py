"""Encodes and decodes metadata records: frame version, record type, version, message. Source: ``AbstractApiMessageSerde``.

The cluster's `metadata.version` (a feature level: a number that all nodes agree on) selects the version in which a record is
written, so that every node of the cluster can read it.
"""

from bisect import bisect_right
from collections.abc import Sequence

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.compiler import LongNumber, read_uvarint, write_uvarint
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages import metadata_records as records
from tinykraft_wire.protocol.types import Buffer

FRAME_VERSION = 1
METADATA_VERSION_FEATURE = "metadata.version"
# 4.3-IV0, the newest production level of Apache Kafka 4.3.
METADATA_VERSION = 30
ELR_FEATURE = "eligible.leader.replicas.version"
ELR_VERSION = 1
TRANSACTION_FEATURE = "transaction.version"
TRANSACTION_VERSION = 2
GROUP_FEATURE, SHARE_FEATURE = "group.version", "share.version"
# The range of levels that this release implements. As in Apache Kafka 4.3, the lowest metadata version is 3.3-IV3.
SUPPORTED_FEATURES = {
    METADATA_VERSION_FEATURE: (7, METADATA_VERSION),
    "kraft.version": (0, 1),
    TRANSACTION_FEATURE: (0, TRANSACTION_VERSION),
    ELR_FEATURE: (0, ELR_VERSION),
    GROUP_FEATURE: (0, 1),
    SHARE_FEATURE: (0, 1),
}
# The metadata versions from which controllers register, replicas have log directories, and partitions eligible leaders (ELR).
CONTROLLER_RECORDS_SINCE, DIRECTORY_RECORDS_SINCE, ELR_RECORDS_SINCE = 15, 17, 23
# The metadata version from which a broker's registration has its cordoned log directories.
CORDON_RECORDS_SINCE = 30
TYPES: dict[int, type[Record]] = {
    cls.API_KEY: cls for cls in vars(records).values() if isinstance(cls, type) and issubclass(cls, Record) and cls is not Record
}
# The metadata versions from which a record type is written in its version 1, 2, and so on. Below the first, version 0 is written.
VERSIONS_SINCE: dict[type[Record], tuple[int, ...]] = {
    records.RegisterBrokerRecord: (7, 8, DIRECTORY_RECORDS_SINCE, CORDON_RECORDS_SINCE),
    records.BrokerRegistrationChangeRecord: (7, DIRECTORY_RECORDS_SINCE, CORDON_RECORDS_SINCE),
    records.PartitionRecord: (DIRECTORY_RECORDS_SINCE, ELR_RECORDS_SINCE),
    records.PartitionChangeRecord: (DIRECTORY_RECORDS_SINCE, ELR_RECORDS_SINCE),
}
RECORD_VERSIONS = {cls: len(since) for cls, since in VERSIONS_SINCE.items()}  # The newest version of each of those types.


def encode_record(record: Record, metadata_version: int = METADATA_VERSION) -> bytes:
    """The value of a record in `__cluster_metadata`; its key is null."""
    cls = type(record)
    if cls not in VERSIONS_SINCE:
        return _encode(record, cls.VERSIONS[0])
    try:
        return _encode(record, bisect_right(VERSIONS_SINCE[cls], metadata_version))
    except codec.UnsupportedField:
        # The record has a field that this version lacks, since earlier releases always wrote the newest one. Keep that field.
        return _encode(record, RECORD_VERSIONS[cls])


def _encode(record: Record, version: int) -> bytes:
    out = bytearray()
    for number in (FRAME_VERSION, record.API_KEY, version):
        write_uvarint(out, number)
    for part in codec.encode(record, version):
        out += part
    return bytes(out)


NO_OP = encode_record(records.NoOpRecord())


def is_no_op(values: Sequence[bytes]) -> bool:
    """Return whether all records are no-ops, without decoding them. An idle controller writes these all the time."""
    return all(value == NO_OP for value in values)


def decode_record(value: Buffer) -> Record:
    """Decode a record. Raises MalformedMessage if the bytes are not a record of a known type."""
    try:
        frame, position = read_uvarint(value, 0)
        key, position = read_uvarint(value, position)
        version, position = read_uvarint(value, position)
    except (IndexError, LongNumber):
        raise codec.MalformedMessage(f"{len(value)} bytes are not a metadata record") from None
    if frame != FRAME_VERSION or key not in TYPES:
        raise codec.MalformedMessage(f"unknown metadata record with frame version {frame} and type {key}")
    return codec.decode(TYPES[key], version, value, position)
