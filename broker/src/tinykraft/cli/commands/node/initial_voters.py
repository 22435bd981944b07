"""The options of `tinykraft format` that choose the first voters of a dynamic quorum (KIP-853), as kafka-storage.sh has them.

The voters are the controllers that elect the metadata leader. A static quorum lists them in controller.quorum.voters; a dynamic
one stores them in its log. `config.joins_quorum` means that no voters are set and the bootstrap servers name another node.
"""

import argparse
import re
import sys
from uuid import UUID

from tinykraft_wire.protocol.types import uuid_from_base64

from tinykraft.cli.commands.feature_options import named_levels
from tinykraft.cli.failures import UsageError
from tinykraft.config.broker import BrokerConfig, Endpoint
from tinykraft.config.sources import BOOTSTRAP_SERVERS, VOTERS
from tinykraft.metadata.image import RESERVED_DIRECTORIES
from tinykraft.metadata.releases import KRAFT_FEATURE
from tinykraft.raft.endpoints import own_endpoints
from tinykraft.raft.voter_set import DYNAMIC, STATIC, Voter, VoterSet

FLAGS = "--standalone, --initial-controllers or --no-initial-controllers"
ENTRY_FORM = "ID@HOST:PORT:DIRECTORY_ID"
ENTRY = re.compile(r"([0-9]{1,10})@(\[[^\]]{1,255}\]|[^:@\[\]\s]{1,255}):([0-9]{1,5}):(.+)")  # IPv6 hosts are in brackets.


def add_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_mutually_exclusive_group()
    group.add_argument("-s", "--standalone", action="store_true", help="begin a dynamic quorum with this node as its only voter")
    group.add_argument(
        "-I",
        "--initial-controllers",
        metavar=f"{ENTRY_FORM},...",
        help="begin a dynamic quorum with these voters; give the same list to each of them",
    )
    group.add_argument("-N", "--no-initial-controllers", action="store_true", help="join an existing quorum, as an observer")


def initial_voters(options: argparse.Namespace, config: BrokerConfig, directory_id: UUID) -> VoterSet | None:
    """Return the voters to store, or None if the options choose none. `directory_id` is for --standalone. Raises UsageError."""
    voters = _chosen_voters(options, config, directory_id)
    level = named_levels(options.feature).get(KRAFT_FEATURE)  # From --feature kraft.version=N, if given.
    if level == STATIC and voters is not None:
        raise UsageError(f"{KRAFT_FEATURE}=0 is a static quorum: name it in {VOTERS}, and leave out {FLAGS}")
    if level == DYNAMIC and voters is None and not config.joins_quorum:
        raise UsageError(f"{KRAFT_FEATURE}=1 is a dynamic quorum: leave out {VOTERS}, and give {FLAGS}")
    return voters


def _chosen_voters(options: argparse.Namespace, config: BrokerConfig, directory_id: UUID) -> VoterSet | None:
    if config.voters:
        advice = f"{VOTERS} makes the quorum static; for a dynamic one, set {BOOTSTRAP_SERVERS} instead"
        if options.initial_controllers is not None:
            raise UsageError(f"--initial-controllers is not allowed: {advice}")
        if options.standalone:
            # Apache Kafka refuses this too, but scripts that were written for this broker rely on it.
            print(f"tinykraft format: warning: --standalone has no effect: {advice}", file=sys.stderr)
        return None
    if options.standalone or options.initial_controllers is not None:
        if not config.is_controller:
            raise UsageError("a node without controller in process.roles cannot vote: format it with --no-initial-controllers")
        if options.standalone:
            return VoterSet.of([Voter(config.node_id, directory_id, own_endpoints(config, {}))])
        return _listed_voters(options.initial_controllers, config)
    if options.no_initial_controllers and not config.joins_quorum:
        raise UsageError(f"--no-initial-controllers needs a quorum to join: name its controllers in {BOOTSTRAP_SERVERS}")
    if config.joins_quorum and config.is_controller and not options.no_initial_controllers:
        raise UsageError(f"{VOTERS} is not set, and {BOOTSTRAP_SERVERS} names another node: give one of {FLAGS}")
    if config.is_alone and config.quorum_bootstrap_servers:  # `is_alone`: the settings name no other node.
        print(
            f"tinykraft format: warning: this founds a new cluster, because {BOOTSTRAP_SERVERS} names only this node. "
            "To replace a lost disk, name the other controllers there, and give --no-initial-controllers",
            file=sys.stderr,
        )
    return None


def _listed_voters(text: str, config: BrokerConfig) -> VoterSet:
    voters: list[Voter] = []
    for entry in filter(None, map(str.strip, text.split(","))):
        found = ENTRY.fullmatch(entry)
        if found is None or int(found[1]) >= 2**31 or not 0 < int(found[3]) < 2**16:
            raise UsageError(f"--initial-controllers: {entry!r} is not of the form {ENTRY_FORM}")
        endpoint = Endpoint(config.quorum_listener_name, found[2].strip("[]"), int(found[3]))
        voter = Voter(int(found[1]), parse_directory_id(found[4], "--initial-controllers"), (endpoint,))
        if any(voter.node_id == earlier.node_id or voter.directory_id == earlier.directory_id for earlier in voters):
            raise UsageError(f"--initial-controllers: {entry} repeats a node id or a directory id; each voter needs its own")
        voters.append(voter)
    if all(voter.node_id != config.node_id for voter in voters):
        raise UsageError(f"--initial-controllers does not name node {config.node_id}: add it, or give --no-initial-controllers")
    if len(voters) > 1 and not config.quorum_bootstrap_servers:
        raise UsageError(f"--initial-controllers names several nodes: name their addresses in {BOOTSTRAP_SERVERS} too")
    return VoterSet.of(voters)


def parse_directory_id(text: str, option: str) -> UUID:
    """Parse a base64 directory id. Raises UsageError, which names the option, if it is malformed or reserved."""
    try:
        if (found := uuid_from_base64(text)).int >= RESERVED_DIRECTORIES:
            return found
    except ValueError:
        raise UsageError(f"{option}: {text!r} is not a directory id, such as `tinykraft random-uuid` prints") from None
    raise UsageError(f"{option}: the directory id {text} is reserved; the voters of a static quorum have none")
