"""Formats a log directory, and checks its cluster and node id at start (Kafka: ``StorageTool``, ``MetaPropertiesEnsemble``)."""

import logging
import uuid
from collections.abc import Mapping, Sequence

from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.types import uuid_to_base64

from tinykraft.clock.randomness import Randomness
from tinykraft.log.log_manager import LogManager
from tinykraft.log.properties import DirectoryError, MetaProperties
from tinykraft.metadata.features import NEWEST_LEVELS
from tinykraft.node.bootstrap import write_bootstrap
from tinykraft.node.voters import write_initial_voters
from tinykraft.raft.voter_set import VoterSet
from tinykraft.storage.port import Storage

log = logging.getLogger("tinykraft.node")
HARMLESS = frozenset({".lock", "lost+found"})  # What may be in a directory that counts as empty.
CLUSTER_ID_LENGTH_MAX = 1000


def check_cluster_id(cluster_id: str) -> str:
    """Return the id, or raise DirectoryError if it cannot be shown or sent. Like Kafka, accept any text, not only a UUID."""
    if not cluster_id.strip() or not cluster_id.isprintable() or len(cluster_id) > CLUSTER_ID_LENGTH_MAX:
        raise DirectoryError(
            f"the cluster id {cluster_id!r} is not allowed: it takes 1 to {CLUSTER_ID_LENGTH_MAX} printable characters; "
            "`tinykraft random-uuid` makes one"
        )
    return cluster_id


def format_directory(
    logs: LogManager,
    storage: Storage,
    cluster_id: str,
    node_id: int,
    randomness: Randomness,
    *,
    levels: Mapping[str, int] | None = None,
    users: Sequence[Record] = (),
    voters: VoterSet | None = None,
) -> MetaProperties:
    """Write meta.properties, and any feature `levels`, SCRAM `users` and quorum `voters`. Raises DirectoryError unless empty."""
    if logs.meta is not None:
        raise DirectoryError(f"{logs.directory} is already formatted for cluster {logs.meta.cluster_id}")
    found = [name for name in storage.list_directory(logs.directory) if name not in HARMLESS]
    if found:
        raise DirectoryError(
            f"{logs.directory} has no {MetaProperties.FILE} and is not empty (it holds {found[0]}); choose an empty directory"
        )
    directory_id = randomness.uuid4() if voters is None else voters.voters[node_id].directory_id
    meta = MetaProperties(check_cluster_id(cluster_id), node_id, directory_id)
    if voters is not None:
        write_initial_voters(storage, logs.directory, voters)
    if levels is not None or users:
        write_bootstrap(storage, logs.directory, levels or NEWEST_LEVELS, users)
    logs.format(meta)
    return meta


def identify(
    logs: LogManager, storage: Storage, cluster_id: str | None, node_id: int, randomness: Randomness, *, alone: bool
) -> MetaProperties:
    """Return the meta.properties of the directory that `logs` has locked, after formatting it if it is empty.

    Raises DirectoryError if it contradicts `cluster_id` or `node_id`. `alone` means that this node is the whole quorum, and may
    then generate a cluster id; several nodes must be given the same one.
    """
    if logs.meta is None and not cluster_id and not alone:
        raise DirectoryError(
            f"{logs.directory} is empty, and the cluster has several nodes: set CLUSTER_ID to the same id for all "
            "of them (`tinykraft random-uuid` makes one), or format each directory with `tinykraft format -t CLUSTER_ID`"
        )
    meta = logs.meta
    if meta is None:
        meta = format_directory(logs, storage, cluster_id or new_cluster_id(randomness), node_id, randomness)
        log.info("formatted the empty directory %s for cluster %s", logs.directory, meta.cluster_id)
    if cluster_id and meta.cluster_id != cluster_id:
        raise DirectoryError(
            f"{logs.directory} belongs to cluster {meta.cluster_id}, but CLUSTER_ID is {cluster_id}: correct CLUSTER_ID, or let "
            "log.dirs name the directory of that cluster or an empty one"
        )
    if meta.node_id != node_id:
        raise DirectoryError(
            f"{logs.directory} belongs to node {meta.node_id}, but node.id is {node_id}: correct node.id, or let log.dirs name "
            "the directory of that node or an empty one"
        )
    return meta


def new_cluster_id(randomness: Randomness) -> str:
    cluster_id: uuid.UUID = randomness.uuid4()
    return uuid_to_base64(cluster_id)
