"""Determines the quorum voters that a node starts with: from its settings, or as formatted for a dynamic quorum (KIP-853).

Voters are the controllers that replicate the metadata by Raft. A static quorum lists them in the settings. A dynamic quorum
records them in the metadata log, which then takes precedence (`raft.voter_history`). Source: ``Formatter``.
"""

import contextlib
import logging
import os.path
import posixpath

from tinykraft_wire.record.batch import CorruptBatch

from tinykraft.config import BrokerConfig
from tinykraft.config.sources import BOOTSTRAP_SERVERS, VOTERS
from tinykraft.log.file_names import LOG
from tinykraft.log.properties import DirectoryError, MetaProperties
from tinykraft.metadata.topic_names import CLUSTER_METADATA
from tinykraft.raft import snapshots
from tinykraft.raft.election_store import ElectionStore
from tinykraft.raft.kraft_version import check_file, quorum_records, voter_sets
from tinykraft.raft.quorum_log import NOTHING
from tinykraft.raft.voter_set import Address, VoterSet
from tinykraft.storage.port import Storage

log = logging.getLogger("tinykraft.node")


def metadata_directory(log_directory: str) -> str:
    return posixpath.join(log_directory, f"{CLUSTER_METADATA}-0")


def check_may_found(config: BrokerConfig, cluster_id: str | None) -> None:
    """Raise DirectoryError if a node with an empty directory would found a cluster that its operator has not asked for.

    The first voter of a dynamic quorum names only itself, so after losing its disk it would found a second cluster.
    Apache Kafka's shipped server.properties is exempt while no cluster id is given: it names localhost, and the new cluster gets
    an id of its own.
    """
    hosts = [host for host, _ in config.quorum_bootstrap_servers] if config.is_alone and not config.voters else []
    if hosts and (cluster_id or hosts != ["localhost"]):
        raise DirectoryError(
            f"{config.log_directory} is empty, and {BOOTSTRAP_SERVERS} names only this node. If it has lost its disk, name the "
            "other controllers there. To found a new cluster, run `tinykraft format --standalone -t CLUSTER_ID` with these "
            f"settings first, or set {VOTERS}={config.node_id}@{config.value(BOOTSTRAP_SERVERS)[0].rpartition('://')[2]}"
        )


def static_voters(config: BrokerConfig, storage: Storage) -> dict[int, Address]:
    """Return the voters that apply while the directory records none. A node that joins a quorum knows none at first.

    A node that names no other node is the sole voter. If it has run so, it stays so, since its metadata fits no other quorum.
    """
    if config.voters:
        return {voter.node_id: (voter.host, voter.port) for voter in config.voters}
    if config.joins_quorum:
        if not config.is_controller or ElectionStore(storage, metadata_directory(config.log_directory), ()).stored_voters() != (
            config.node_id,
        ):
            return {}
        log.warning(
            "controller.quorum.bootstrap.servers names another node, but this one goes on as a static quorum of one, as which it "
            "has run before. To let other controllers join it, raise kraft.version to 1; to join theirs, use an empty directory"
        )
    return {config.node_id: ("", 0)}  # A sole voter needs no address.


def last_recorded_voters(storage: Storage, log_directory: str) -> VoterSet:
    """Return the latest voters in the snapshots and segments, without opening the log; none for a static quorum."""
    directory, found = metadata_directory(log_directory), VoterSet.of(())
    names = sorted(storage.list_directory(directory)) if storage.exists(directory) else []
    # Snapshots first, then log segments, each in the order of offsets: the last set of voters found is the latest.
    for name in (name for suffix in (snapshots.SUFFIX, LOG) for name in names if name.endswith(suffix)):
        with contextlib.suppress(CorruptBatch):
            for batch in snapshots.read_batches(storage, posixpath.join(directory, name)):
                for _, voters in voter_sets(batch):
                    found = voters
    return found


def write_initial_voters(storage: Storage, log_directory: str, voters: VoterSet) -> None:
    """Durably write the first voters of a dynamic quorum, as the snapshot at epoch 0 and offset 0 (`NOTHING`)."""
    directory = metadata_directory(log_directory)
    storage.make_directory(directory)
    file = storage.open(snapshots.SnapshotStore(storage, directory).path(NOTHING))
    try:
        snapshots.SnapshotWriter(file, NOTHING, last_contained_ms=0, now_ms=0, quorum_records=quorum_records(voters)).finish()
        file.fsync()
    finally:
        file.close()
    storage.fsync_directory(directory)
    storage.fsync_directory(log_directory)


def format_voter(storage: Storage, log_directory: str, cluster_id: str, node_id: int, voters: VoterSet) -> None:
    """Create the log directory of one of the first `voters`, for a simulation or a test that knows it to be empty."""
    write_initial_voters(storage, log_directory, voters)
    meta = MetaProperties(cluster_id, node_id, voters.voters[node_id].directory_id)
    storage.write_atomically(posixpath.join(log_directory, MetaProperties.FILE), meta.render())
    storage.fsync_directory(os.path.dirname(os.path.normpath(log_directory)) or ".")


def check_kraft_version(config: BrokerConfig, storage: Storage) -> None:
    """Raise DirectoryError, before anything in the directory is changed, if a snapshot has an unknown `kraft.version`."""
    directory = metadata_directory(config.log_directory)
    for name in storage.list_directory(directory) if storage.exists(directory) else ():
        if name.endswith(snapshots.SUFFIX):
            check_file(storage, posixpath.join(directory, name), f"log.dirs={config.log_directory}", header_only=True)
