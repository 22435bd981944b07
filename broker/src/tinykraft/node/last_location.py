"""Records where a log directory last ran, so that a copy of it does not join the cluster that it came from.

A copy has the ids of its original. In the original's metadata quorum (Raft) it would count as the same voter, and acknowledge
metadata that the original lacks. So a directory is rejected if three conditions hold: it is a copy, its controller listens
elsewhere, and another voter is still at its old address. A restored backup, a node with other listeners, and a copy of a whole
cluster on other addresses each miss one of them. Kafka has no such check, and ignores the file (docs/adr/0039).
"""

import json
import logging
import posixpath
from dataclasses import asdict, dataclass

from tinykraft.config import BrokerConfig
from tinykraft.config.sources import ANY_HOST, BOOTSTRAP_SERVERS, VOTERS
from tinykraft.log.properties import DirectoryError, MetaProperties
from tinykraft.node.voters import last_recorded_voters
from tinykraft.raft.endpoints import moved_addresses
from tinykraft.storage.port import Storage

log = logging.getLogger("tinykraft.node")
FILE = "origin.json"
ALIASES = {"localhost": "127.0.0.1"}  # Names of the same host must compare equal.


@dataclass(frozen=True)
class Location:
    """Where a directory runs. A copy has another `directory`, or another `formatted_ms` (the mtime of meta.properties).

    `own` has the addresses of this node's controller, or of its broker if it has none. `others` has the other voters, as
    id@host:port, or the bootstrap servers of the quorum that it joins.
    """

    directory: str
    formatted_ms: int
    own: list[str]
    others: list[str]


def check_location(config: BrokerConfig, storage: Storage) -> None:
    """Record where the directory runs now. Raises DirectoryError if it is a copy that would join the original's cluster."""
    path = posixpath.join(config.log_directory, FILE)
    before, now = _read(storage, path), _current_location(config, storage)
    if before == now:
        return
    if before is not None:
        is_copy = (before.directory, before.formatted_ms) != (now.directory, now.formatted_ms)
        shared = [voter for voter in now.others if voter in before.others]
        if is_copy and shared and before.own != now.own:
            setting = BOOTSTRAP_SERVERS if config.joins_quorum else VOTERS
            raise DirectoryError(
                f"{config.log_directory} is a copy of the directory of node {config.node_id} at {', '.join(before.own)}, and "
                f"{setting} still names {', '.join(shared)} of that cluster, which would have this node twice. "
                f"To run a copy, name only copies in {setting}. If the node has moved here for good, remove {path}"
            )
        if is_copy and before.own != now.own and _would_contact_recorded_voters(config, storage):
            raise DirectoryError(
                f"{config.log_directory} is a copy of the directory of node {config.node_id} at {', '.join(before.own)}, and "
                f"would contact the voters that its metadata names. To run a copy, name the copies of all voters in {VOTERS} "
                f"for its first start. If the node has moved here for good, remove {path}"
            )
    try:
        storage.write_atomically(path, json.dumps(asdict(now)).encode())
    except OSError as error:
        # A broker must be able to start on a full disk.
        log.warning("failed to write %s: %s", path, error)


def _would_contact_recorded_voters(config: BrokerConfig, storage: Storage) -> bool:
    """Whether the metadata log names other voters, and the settings do not redirect all of them to new addresses."""
    voters = last_recorded_voters(storage, config.log_directory)
    return bool(set(voters.ids) - {config.node_id}) and not moved_addresses(config, voters, config.quorum_listener_name)


def _current_location(config: BrokerConfig, storage: Storage) -> Location:
    voters = [voter for voter in config.voters if voter.node_id == config.node_id]
    own = {_address(voter.host, voter.port) for voter in voters}
    for listener in config.listeners:
        if listener.name in config.controller_listener_names or not config.is_controller:
            # For a listener on every interface, use the host from the list of voters.
            own.add(_address(voters[0].host if voters and listener.host in ANY_HOST else listener.host, listener.port))
    others = [f"{voter.node_id}@{_address(voter.host, voter.port)}" for voter in config.voters if voter.node_id != config.node_id]
    if config.joins_quorum:
        others = [address for server in config.quorum_bootstrap_servers if (address := _address(*server)) not in own]
    formatted_ms = storage.modified_ms(posixpath.join(config.log_directory, MetaProperties.FILE))
    return Location(posixpath.normpath(config.log_directory), formatted_ms, sorted(own), sorted(others))


def _address(host: str, port: int) -> str:
    return f"{ALIASES.get(host, host)}:{port}"


def _read(storage: Storage, path: str) -> Location | None:
    """Return the recorded location, or None if the file is missing or damaged."""
    try:
        found = json.loads(storage.read(path))
        return Location(found["directory"], found["formatted_ms"], [*map(str, found["own"])], [*map(str, found["others"])])
    except (FileNotFoundError, ValueError, KeyError, TypeError):
        return None
