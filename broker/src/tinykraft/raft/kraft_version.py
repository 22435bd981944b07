"""Writes and reads the control records of a dynamic quorum: KRaftVersionRecord and VotersRecord (KIP-853).

The quorum is the set of controllers (voters) that replicate the metadata. A dynamic quorum records its voters in the log, and can
change them. A static quorum takes them from the settings, and has neither record. The record that sets `kraft.version` to 1
(`DYNAMIC`) shares its batch with the first VotersRecord, in the log and in every snapshot, so a quorum is dynamic exactly if it
has recorded voters.
"""

import contextlib
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages import raft_records
from tinykraft_wire.protocol.messages.raft_records import KRaftVersionFeature, KRaftVersionRecord, ResponseVoter, VotersRecord
from tinykraft_wire.record.batch import CorruptBatch, crc_is_right, iter_batches, read_header
from tinykraft_wire.record.builder import ControlType, control_type
from tinykraft_wire.record.records import iter_records

from tinykraft.config.broker import Endpoint
from tinykraft.log.properties import DirectoryError
from tinykraft.raft.snapshots import read_batches
from tinykraft.raft.voter_set import DYNAMIC, Voter, VoterSet
from tinykraft.storage.port import Buffer, Storage


class UnsupportedQuorum(DirectoryError):
    """The metadata has a `kraft.version` that this release does not know. The message says where that was found."""

    def __init__(self, where: str, level: int) -> None:
        super().__init__(
            f"{where} has kraft.version={level}, and this release supports the levels up to {DYNAMIC}. The level cannot be "
            "lowered, so run a release that supports it"
        )


def voters_record(voters: VoterSet) -> VotersRecord:
    return VotersRecord(
        voters=[
            ResponseVoter(
                voter_id=voter.node_id,
                voter_directory_id=voter.directory_id,
                endpoints=[
                    raft_records.Endpoint(name=endpoint.name, host=endpoint.host, port=endpoint.port)
                    for endpoint in voter.endpoints
                ],
                k_raft_version_feature=KRaftVersionFeature(
                    min_supported_version=voter.levels[0], max_supported_version=voter.levels[1]
                ),
            )
            for voter in voters.voters.values()
        ]
    )


def quorum_records(voters: VoterSet) -> Sequence[Record]:
    """Return the records that state `kraft.version` and the voters; none for a static quorum."""
    return [KRaftVersionRecord(k_raft_version=DYNAMIC), voters_record(voters)] if voters.is_dynamic else []


def endpoints_of(listeners: Iterable[Any]) -> tuple[Endpoint, ...]:
    """Convert the listeners of a record or request. Each message has a class of its own for them, with the same fields."""
    return tuple(Endpoint(listener.name.upper(), listener.host, listener.port) for listener in listeners)


def voter_sets(batches: Buffer) -> Iterator[tuple[int, VoterSet]]:
    """Yield the offset and the content of each VotersRecord in these batches."""
    for offset, value in _control_values(batches, ControlType.KRAFT_VOTERS):
        record, _ = codec.decode_prefix(VotersRecord, 0, value, 0)  # Record version 0, from byte 0.
        yield offset, VoterSet.of(map(_voter, record.voters))


def _voter(entry: ResponseVoter) -> Voter:
    levels = entry.k_raft_version_feature.min_supported_version, entry.k_raft_version_feature.max_supported_version
    return Voter(entry.voter_id, entry.voter_directory_id, endpoints_of(entry.endpoints), levels)


def _control_values(batches: Buffer, kind: ControlType) -> Iterator[tuple[int, bytes]]:
    for header, batch in iter_batches(batches):
        if header.is_control and crc_is_right(batch, header):
            for record in iter_records(batch, header):
                if control_type(record.key) == kind:
                    yield record.offset, record.value or b""


def check_batches(batches: Buffer, where: str) -> None:
    """Raise UnsupportedQuorum if one of these batches sets an unknown `kraft.version`. `where` names them in the message."""
    for _, value in _control_values(batches, ControlType.KRAFT_VERSION):
        found, _ = codec.decode_prefix(KRaftVersionRecord, 0, value, 0)
        if found.k_raft_version > DYNAMIC:
            raise UnsupportedQuorum(where, found.k_raft_version)


def check_file(storage: Storage, path: str, where: str, *, header_only: bool = False) -> None:
    """Raise UnsupportedQuorum if a segment or snapshot sets an unknown `kraft.version`. Damage is left to the file's loader.

    `header_only` stops at the first metadata record, which is enough for a snapshot.
    """
    with contextlib.suppress(CorruptBatch):
        for batch in read_batches(storage, path):
            if read_header(batch).is_control:
                check_batches(batch, where)
            elif header_only:
                return
