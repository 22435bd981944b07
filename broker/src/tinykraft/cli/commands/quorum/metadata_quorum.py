"""`tinykraft metadata-quorum`: describe the metadata quorum, and add or remove voters, as kafka-metadata-quorum.sh does.

add-controller runs where the new controller runs, with that node's properties file as --command-config.
"""

import argparse
import time
from collections.abc import Iterator, Mapping

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    Listener,
    PartitionData,
    ReplicaState,
    ResponsePartitionData,
    TopicData,
)
from tinykraft_wire.protocol.types import uuid_to_base64

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.retrying import with_retries
from tinykraft.cli.commands.quorum.quorum_voters import add_controller, endpoint_text, remove_controller
from tinykraft.cli.failures import Unavailable, UsageError, check
from tinykraft.cli.options import Parser, client_settings, connect, make_parser, read_properties, run
from tinykraft.cli.risks import warn
from tinykraft.cli.tables import print_tabbed_table
from tinykraft.controller.risks import Risk, of_voter_removal
from tinykraft.metadata.topic_names import CLUSTER_METADATA
from tinykraft.raft.voter_set import NO_DIRECTORY

DESCRIBE = "describe"
ADD, REMOVE = CHANGES = ("add-controller", "remove-controller")
# For each subcommand, the options that it accepts.
COMMANDS = {
    DESCRIBE: ("status", "replication", "human_readable"),
    ADD: ("dry_run",),
    REMOVE: ("controller_id", "controller_directory_id", "dry_run"),
}
HEADER = ("NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp", "LastCaughtUpTimestamp", "Status")
# The errors to retry, because the quorum's leader may have changed between two requests.
MOVED = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.REQUEST_TIMED_OUT)
NEVER = -1  # The timestamp of a replica that has never fetched, or never caught up.
Endpoints = Mapping[int, list[Listener]]  # By node id.


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser("metadata-quorum", __doc__, controllers=True)
    parser.add_argument("command", choices=COMMANDS)
    parser.add_argument("--status", action="store_true", help="leader, epoch, high watermark, voters and observers")
    parser.add_argument("--replication", action="store_true", help="log end offset and lag of each replica")
    parser.add_argument("--human-readable", action="store_true", help="with --replication: show times as N ms ago")
    parser.add_argument("-i", "--controller-id", type=int, help=f"with {REMOVE}: the voter's node id")
    parser.add_argument("-d", "--controller-directory-id", help=f"with {REMOVE}: the voter's directory id")
    parser.add_argument("--dry-run", action="store_true", help="only print what would be added or removed")
    return parser


def _run(options: argparse.Namespace) -> int:
    for name in sorted({name for names in COMMANDS.values() for name in names} - set(COMMANDS[options.command])):
        if (value := getattr(options, name)) is not None and value is not False:
            raise UsageError(f"--{name.replace('_', '-')} does not go with {options.command}")
    if options.command in CHANGES:
        (add_controller if options.command == ADD else remove_controller)(options)
        if options.command == REMOVE and not options.dry_run:
            warn(_risks_of_removal(options))
        return 0
    if options.status and options.replication:
        raise UsageError("Only one of --status or --replication should be specified with describe sub-command")
    if not options.status and not options.replication:
        raise UsageError("One of --status or --replication must be specified with describe sub-command")
    if options.status and options.human_readable:
        raise UsageError("The option --human-readable is only supported along with --replication")
    with connect(options, "metadata-quorum", client_settings(options.command_config, [])) as cluster:
        cluster_id = cluster.describe().cluster_id
        quorum, endpoints = with_retries(lambda: quorum_of(cluster, controllers=options.bootstrap_controller is not None), MOVED)
    # A leader that has just removed itself is an observer.
    replicas = (*quorum.current_voters, *quorum.observers)
    leader = next((replica for replica in replicas if replica.replica_id == quorum.leader_id), None)
    if leader is None:
        raise Unavailable("the quorum has no leader: are most of the controllers running?")
    if options.status:
        _print_status(cluster_id, quorum, leader, endpoints)
    else:
        print_tabbed_table(HEADER, list(_rows(quorum, leader, ago=options.human_readable)))
    return 0


def _risks_of_removal(options: argparse.Namespace) -> Iterator[Risk]:
    """Yield warnings about the removal just made, judged by the number of voters that remain."""
    settings = read_properties(options.command_config)
    with connect(options, "metadata-quorum", client_settings(options.command_config, [], known=settings)) as cluster:
        quorum, _ = with_retries(lambda: quorum_of(cluster, controllers=options.bootstrap_controller is not None), MOVED)
    yield from of_voter_removal(options.controller_id, len(quorum.current_voters))


def quorum_of(cluster: Cluster, *, controllers: bool) -> tuple[ResponsePartitionData, Endpoints]:
    """Return the leader's DescribeQuorum result and the controllers' endpoints. A broker forwards the request to the leader."""
    topic = TopicData(topic_name=CLUSTER_METADATA, partitions=[PartitionData(partition_index=0)])
    node = cluster.active_controller() if controllers else cluster.any()
    response = node.ask(DescribeQuorumRequest(topics=[topic]), DescribeQuorumResponse)
    check(response.error_code, "the metadata quorum", response.error_message)
    found = response.topics[0].partitions[0]
    check(found.error_code, "the metadata quorum", found.error_message)
    return found, {node.node_id: node.listeners for node in response.nodes}


def _print_status(cluster_id: str, quorum: ResponsePartitionData, leader: ReplicaState, endpoints: Endpoints) -> None:
    last = min(quorum.current_voters, key=lambda voter: voter.log_end_offset)  # The voter that is furthest behind.
    if last is leader:
        behind_ms = 0
    elif NEVER in (leader.last_caught_up_timestamp, last.last_caught_up_timestamp):
        behind_ms = NEVER
    else:
        behind_ms = leader.last_caught_up_timestamp - last.last_caught_up_timestamp
    for name, value in (
        ("ClusterId", cluster_id),
        ("LeaderId", quorum.leader_id),
        ("LeaderEpoch", quorum.leader_epoch),
        ("HighWatermark", quorum.high_watermark),
        ("MaxFollowerLag", leader.log_end_offset - last.log_end_offset),
        ("MaxFollowerLagTimeMs", behind_ms),
        ("CurrentVoters", _replicas(quorum.current_voters, endpoints)),
        ("CurrentObservers", _replicas(quorum.observers, endpoints)),
    ):
        print(f"{name + ':':<24}{value}")


def _replicas(replicas: list[ReplicaState], endpoints: Endpoints) -> str:
    return f"[{', '.join(_replica(replica, endpoints.get(replica.replica_id, [])) for replica in replicas)}]"


def _replica(replica: ReplicaState, listeners: list[Listener]) -> str:
    parts = [f'"id": {replica.replica_id}']
    if replica.replica_directory_id != NO_DIRECTORY:
        parts.append(f'"directoryId": "{uuid_to_base64(replica.replica_directory_id)}"')
    if listeners:
        endpoints = [f'"{endpoint_text(listener.name, listener.host, listener.port)}"' for listener in listeners]
        parts.append(f'"endpoints": [{", ".join(endpoints)}]')
    return "{" + ", ".join(parts) + "}"


def _rows(quorum: ResponsePartitionData, leader: ReplicaState, *, ago: bool) -> Iterator[tuple[object, ...]]:
    now_ms = time.time_ns() // 1_000_000
    followers = [(voter, "Follower") for voter in quorum.current_voters if voter is not leader]
    observers = [(observer, "Observer") for observer in quorum.observers if observer is not leader]
    for replica, status in [(leader, "Leader"), *followers, *observers]:
        times = [replica.last_fetch_timestamp, replica.last_caught_up_timestamp]
        yield (
            replica.replica_id,
            uuid_to_base64(replica.replica_directory_id),
            replica.log_end_offset,
            leader.log_end_offset - replica.log_end_offset,
            *(f"{max(0, now_ms - at_ms)} ms ago" if ago and at_ms != NEVER else at_ms for at_ms in times),
            status,
        )
