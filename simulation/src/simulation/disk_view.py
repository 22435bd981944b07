"""Parses a simulated broker's disk in Kafka's file format, so that checks do not depend on the broker's own state.

Files are given as contents by path. A partition's records are read from its segments in order, up to the first batch that is
incomplete, has a wrong checksum, or does not continue the offsets.
"""

import contextlib
import re
from collections.abc import Mapping
from typing import NamedTuple
from uuid import UUID

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.group_records import OffsetCommitKey, OffsetCommitValue
from tinykraft_wire.protocol.types import uuid_from_base64
from tinykraft_wire.record.batch import BatchHeader, crc_is_right, iter_batches
from tinykraft_wire.record.records import Record, iter_records

PARTITION_DIRECTORY = re.compile(r".+-[0-9]+")  # <topic>-<partition index>
IDENTITY = re.compile(r"version: 0\ntopic_id: ([A-Za-z0-9_-]{22})")  # the content of a `partition.metadata` file
OFFSETS_TOPIC = "__consumer_offsets"
PartitionKey = tuple[UUID, int]  # identifies a partition: its topic id and index


class Contents(NamedTuple):
    """The records of one partition by offset, with its log start and end offsets."""

    topic: str
    start: int
    end: int
    records: dict[int, Record]


def read_partitions(files: Mapping[str, bytes], data: str) -> dict[PartitionKey, Contents]:
    """Read every partition with a topic id in the log directory `data`. Directories renamed for deletion are skipped."""
    found: dict[PartitionKey, Contents] = {}
    directories: dict[str, dict[str, bytes]] = {}
    for path, content in files.items():
        parts = path.removeprefix(f"{data}/").split("/")
        if len(parts) == 2 and PARTITION_DIRECTORY.fullmatch(parts[0]):
            directories.setdefault(parts[0], {})[parts[1]] = content
    for directory, inside in sorted(directories.items()):
        topic, _, index = directory.rpartition("-")
        identity = IDENTITY.fullmatch(inside.get("partition.metadata", b"").decode(errors="replace").strip())
        if identity is not None:
            found[uuid_from_base64(identity[1]), int(index)] = _contents(topic, inside)
    return found


def follows(header: BatchHeader, end: int, *, with_gaps: bool) -> bool:
    """Whether a batch can be the next one of a log with this end; compaction leaves gaps."""
    return header.base_offset == end or (with_gaps and header.base_offset > end)


def _contents(topic: str, inside: Mapping[str, bytes]) -> Contents:
    segments = sorted((int(name[:-4]), content) for name, content in inside.items() if name.endswith(".log"))
    start = end = segments[0][0] if segments else 0
    records: dict[int, Record] = {}
    with_gaps = topic == OFFSETS_TOPIC  # this topic is compacted
    for base, content in segments:
        if base != end and not with_gaps:
            break
        whole = 0  # the number of bytes in the segment's valid batches
        # A torn write may leave any bytes, so the log ends at the first ones that are not a valid batch.
        with contextlib.suppress(KafkaError):
            for header, batch in iter_batches(content):
                if not follows(header, end, with_gaps=with_gaps) or not crc_is_right(batch, header):
                    break
                if not header.is_control:
                    records |= {record.offset: record for record in iter_records(batch, header)}
                end = header.next_offset
                whole += header.size
        if whole != len(content):
            break
    return Contents(topic, start, end, records)


def committed_offsets(partitions: Mapping[PartitionKey, Contents]) -> dict[tuple[str, str, int], int]:
    """The last committed offset by group, topic and partition."""
    found: dict[tuple[str, str, int], int] = {}
    for contents in partitions.values():
        if contents.topic != OFFSETS_TOPIC:
            continue
        for _, record in sorted(contents.records.items()):
            assert record.key is not None
            if record.key[:2] != b"\x00\x01":  # a key begins with its record type in two bytes; type 1 is an offset commit
                continue
            key = codec.decode(OffsetCommitKey, 0, record.key, 2)  # version 0, starting at byte 2
            name = (key.group, key.topic, key.partition)
            if record.value is None:  # a tombstone
                found.pop(name, None)
            else:
                version = int.from_bytes(record.value[:2], "big")
                found[name] = codec.decode(OffsetCommitValue, version, record.value, 2).offset
    return found


def checkpoint(files: Mapping[str, bytes], path: str) -> dict[tuple[str, int], int]:
    """Return the offsets in one of Kafka's checkpoint files by topic and partition; empty if the file is missing."""
    lines = files.get(path, b"").decode().splitlines()[2:]  # the first two lines are the version and the entry count
    return {(topic, int(index)): int(offset) for topic, index, offset in (line.split() for line in lines)}
