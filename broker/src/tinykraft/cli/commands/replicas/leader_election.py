"""`tinykraft leader-election`: elect the preferred, or any, replica, with the options and the output of kafka-leader-election.sh.

A partition that already has the right leader is not a failure. If an election fails, the exit status is 1.
"""

import argparse

from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse, TopicPartitions

from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.client.reassignments import ELECTION_TIMEOUT_MS, ELECTIONS
from tinykraft.cli.commands.partitions_file import read_partitions
from tinykraft.cli.failures import Failure, UsageError, check, meaning
from tinykraft.cli.options import Parser, client_settings, connect, make_parser, run
from tinykraft.cli.risks import warn
from tinykraft.controller.risks import of_unclean_election

FORMAT = '{"partitions": [{"topic": "foo", "partition": 1}]}'


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser("leader-election", __doc__)
    parser.add_argument(
        "--election-type",
        type=str.lower,
        choices=ELECTIONS,
        help="preferred: the first replica, if it is in sync; unclean: any replica of a partition without a leader, which may "
        "lose records",
    )
    parser.add_argument("--topic", help="with --partition: elect a leader of this partition")
    parser.add_argument("--partition", type=int)
    parser.add_argument("--all-topic-partitions", action="store_true", help="elect leaders of all partitions that need one")
    parser.add_argument("--path-to-json-file", metavar="FILE", help=f"elect leaders of the partitions in a file: {FORMAT}")
    parser.refuse("--admin.config", why="use --command-config")
    return parser


def _run(options: argparse.Namespace) -> int:
    if options.election_type is None:
        raise UsageError("--election-type is needed: preferred or unclean")
    chosen = [options.topic is not None, options.all_topic_partitions, options.path_to_json_file is not None]
    if sum(chosen) != 1:
        raise UsageError("exactly one of --topic, --all-topic-partitions and --path-to-json-file is needed")
    if (options.topic is None) != (options.partition is None):
        raise UsageError("--topic and --partition must be used together")
    wanted = None  # None means all partitions.
    if options.topic is not None:
        wanted = [(options.topic, options.partition)]
    elif options.path_to_json_file is not None:
        wanted = [(part["topic"], part["partition"]) for part in read_partitions(options.path_to_json_file, FORMAT)]
    request = ElectLeadersRequest(
        election_type=ELECTIONS[options.election_type], topic_partitions=_by_topic(wanted), timeout_ms=ELECTION_TIMEOUT_MS
    )
    with connect(options, "leader-election", client_settings(options.command_config, [])) as cluster:
        response = cluster.any().ask(request, ElectLeadersResponse)
    check(response.error_code, "the election")
    return _report(response, options.election_type.upper())


def _by_topic(wanted: list[TopicPartition] | None) -> list[TopicPartitions] | None:
    """Group the partitions by topic. None, which means all partitions, is passed through."""
    if wanted is None:
        return None
    names = dict.fromkeys(topic for topic, _ in wanted)
    return [TopicPartitions(topic=name, partitions=[index for topic, index in wanted if topic == name]) for name in names]


def _report(response: ElectLeadersResponse, kind: str) -> int:
    """Print the partitions that got a new leader, needed none, or failed. Raises Failure if any failed."""
    results = {
        f"{topic.topic}-{result.partition_id}": (error_of(result.error_code), result.error_message)
        for topic in response.replica_election_results
        for result in topic.partition_result
    }
    elected = [name for name, (code, _) in results.items() if code is ErrorCode.NONE]
    not_needed = [name for name, (code, _) in results.items() if code is ErrorCode.ELECTION_NOT_NEEDED]
    if elected:
        print(f"Successfully completed leader election ({kind}) for partitions {', '.join(elected)}")
        warn(of_unclean_election(elected if kind == "UNCLEAN" else ()))  # Warns that records may be lost.
    if not_needed:
        print(f"Valid replica already elected for partitions {', '.join(not_needed)}")
    failed = {name: result for name, result in results.items() if name not in elected and name not in not_needed}
    for name, (code, message) in failed.items():
        print(f"Error completing leader election ({kind}) for partition: {name}: {code.name}: {meaning(code, message)}")
    if failed:
        raise Failure(f"{len(failed)} replica(s) could not be elected")
    return 0
