"""Refuses a log directory that Apache Kafka has formatted or run for a dynamic quorum, before anything in it is changed."""

import json
import posixpath

from tinykraft.config import BrokerConfig
from tinykraft.log.file_names import LOG
from tinykraft.metadata.topic_names import CLUSTER_METADATA
from tinykraft.node import last_location
from tinykraft.raft import election_store, snapshots
from tinykraft.raft.kraft_version import check_file
from tinykraft.storage.port import Storage


def check_static_quorum(config: BrokerConfig, storage: Storage) -> None:
    """Raises DirectoryError for `kraft.version=1`.

    A directory that this broker ran last keeps opening, and is not read for this.
    """
    directory = posixpath.join(config.log_directory, f"{CLUSTER_METADATA}-0")
    if not storage.exists(directory) or _ran_here_last(storage, config.log_directory, directory):
        return
    for name in storage.list_directory(directory):
        if name.endswith((snapshots.SUFFIX, LOG)):
            path = posixpath.join(directory, name)
            check_file(storage, path, f"log.dirs={config.log_directory}", header_only=name.endswith(snapshots.SUFFIX))


def _ran_here_last(storage: Storage, log_directory: str, metadata_directory: str) -> bool:
    """Only this broker writes `origin.json`, and in a dynamic quorum Apache Kafka writes version 1 of `quorum-state`."""
    try:
        state = json.loads(storage.read(posixpath.join(metadata_directory, election_store.FILE)))
        return state["data_version"] == 0 and storage.exists(posixpath.join(log_directory, last_location.FILE))
    except (FileNotFoundError, ValueError, KeyError, TypeError):
        return False
