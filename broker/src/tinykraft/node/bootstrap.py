"""Reads and writes `bootstrap.checkpoint`: the feature levels and SCRAM users chosen when a log directory was formatted.

A feature level is a cluster-wide version number, such as `metadata.version`. The levels and users apply only if this node is the
first controller of its cluster. The file has the format of a metadata snapshot, and `kafka-storage.sh format` writes it too.
Source: ``BootstrapDirectory``.
"""

import logging
from collections.abc import Mapping, Sequence

from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.metadata_records import FeatureLevelRecord, UserScramCredentialRecord

from tinykraft.controller.features import level_records
from tinykraft.log.properties import DirectoryError
from tinykraft.metadata.features import NEWEST_LEVELS, within_support
from tinykraft.metadata.records import METADATA_VERSION_FEATURE, decode_record, encode_record
from tinykraft.raft.messages import EpochEnd
from tinykraft.raft.snapshots import SnapshotWriter, read_values
from tinykraft.storage.port import Storage

log = logging.getLogger("tinykraft.node")
FILE = "bootstrap.checkpoint"


def write_bootstrap(storage: Storage, directory: str, levels: Mapping[str, int], users: Sequence[Record] = ()) -> None:
    """Write and fsync the file, in a directory that is about to be formatted."""
    file = storage.open(f"{directory}/{FILE}")
    try:
        writer = SnapshotWriter(file, EpochEnd(epoch=0, end_offset=0), last_contained_ms=0, now_ms=0)
        writer.append([encode_record(record) for record in [*level_records(levels), *users]])
        writer.finish()
        file.fsync()
    finally:
        file.close()


def read_bootstrap(storage: Storage, directory: str) -> Mapping[str, int]:
    """Return the file's levels, capped at what this release supports, or the newest ones if it is missing or damaged."""
    path = f"{directory}/{FILE}"
    if not storage.exists(path):
        return NEWEST_LEVELS
    levels = {record.name: record.feature_level for record in _records(storage, path) if isinstance(record, FeatureLevelRecord)}
    if not levels.get(METADATA_VERSION_FEATURE):
        log.warning("%s is damaged; it matters only to a new cluster, which begins with the newest levels, and no user", path)
        return NEWEST_LEVELS
    return within_support(levels)


def read_first_users(storage: Storage, directory: str) -> list[Record]:
    path = f"{directory}/{FILE}"
    return (
        [record for record in _records(storage, path) if isinstance(record, UserScramCredentialRecord)]
        if storage.exists(path)
        else []
    )


def _records(storage: Storage, path: str) -> list[Record]:
    """Return the file's records, or none if it is damaged."""
    try:
        return [decode_record(value) for values in read_values(storage, path) for value in values]
    except (DirectoryError, MalformedMessage):
        return []
