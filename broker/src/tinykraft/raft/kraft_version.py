"""Recognises the metadata of a dynamic quorum (KIP-853, `kraft.version=1`), which this broker cannot take part in.

Such a quorum keeps its voters in control records of the log and of each snapshot. This broker would ignore them, and leave them
out of its own snapshots.
"""

import contextlib

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.messages.raft_records import KRaftVersionRecord
from tinykraft_wire.record.batch import CorruptBatch, crc_is_right, iter_batches, read_header
from tinykraft_wire.record.builder import ControlType, control_type
from tinykraft_wire.record.records import iter_records

from tinykraft.log.properties import DirectoryError
from tinykraft.raft.snapshots import read_batches
from tinykraft.storage.port import Buffer, Storage


class UnsupportedQuorum(DirectoryError):
    """The metadata belongs to a dynamic quorum. The message says where that was found, and what to do."""

    def __init__(self, where: str, level: int) -> None:
        super().__init__(
            f"{where} has kraft.version={level}, a dynamic quorum, which is not supported yet. Apache Kafka cannot downgrade "
            "that level, so an existing cluster has to stay on Apache Kafka. For a new cluster, use an empty directory, or run "
            "kafka-storage.sh format with controller.quorum.voters set and without --standalone or --initial-controllers"
        )


def check_batches(batches: Buffer, where: str) -> None:
    """Raise UnsupportedQuorum if one of these batches sets `kraft.version` above 0. `where` names them in the message."""
    for header, batch in iter_batches(batches):
        if not header.is_control or not crc_is_right(batch, header):
            continue
        for record in iter_records(batch, header):
            if control_type(record.key) == ControlType.KRAFT_VERSION:
                found, _ = codec.decode_prefix(KRaftVersionRecord, 0, record.value or b"", 0)
                if found.k_raft_version:
                    raise UnsupportedQuorum(where, found.k_raft_version)


def check_file(storage: Storage, path: str, where: str, *, header_only: bool = False) -> None:
    """Raise UnsupportedQuorum if a segment or snapshot sets `kraft.version` above 0. Damage is left to the file's loader.

    `header_only` stops at the first metadata record, which is enough for a snapshot.
    """
    with contextlib.suppress(CorruptBatch):
        for batch in read_batches(storage, path):
            if read_header(batch).is_control:
                check_batches(batch, where)
            elif header_only:
                return
