"""`tinykraft log-dirs`: print the size of each replica on each broker, with the options and the output of kafka-log-dirs.sh."""

import argparse
import json

from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.messages.describe_log_dirs import (
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
    DescribeLogDirsResult,
)

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.failures import UsageError, check
from tinykraft.cli.options import Parser, at_least, client_settings, connect, make_parser, run

NAME = "log-dirs"


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser(NAME, __doc__)
    parser.add_argument("--describe", action="store_true", required=True)
    parser.add_argument("--broker-list", type=_broker_ids, default=[], metavar="ID[,…]", help="default: all running brokers")
    parser.add_argument("--topic-list", default="", metavar="TOPIC[,…]", help="default: all topics")
    return parser


def _broker_ids(text: str) -> list[int]:
    return sorted({at_least(0)(word) for word in text.split(",") if word})


def _run(options: argparse.Namespace) -> int:
    topics = set(options.topic_list.split(",")) - {""}
    with connect(options, NAME, client_settings(options.command_config, [])) as cluster:
        running = cluster.node_ids()
        if missing := [broker for broker in options.broker_list if broker not in running]:
            raise UsageError(f"--broker-list: broker {missing[0]} is not running; the running ones are {_joined(running)}")
        brokers = options.broker_list or running
        print("Querying brokers for log directories information")
        found = [
            {"broker": broker, "logDirs": [_as_json(directory, topics) for directory in _directories(cluster, broker)]}
            for broker in brokers
        ]
    print(f"Received log directory information from brokers {_joined(brokers)}")
    print(json.dumps({"brokers": found, "version": 1}, separators=(",", ":")))
    return 0


def _joined(brokers: list[int]) -> str:
    return ",".join(map(str, brokers))


def _directories(cluster: Cluster, broker: int) -> list[DescribeLogDirsResult]:
    """Return a broker's log directories, including those that are offline."""
    response = cluster.node(broker).ask(DescribeLogDirsRequest(topics=None), DescribeLogDirsResponse)
    check(response.error_code, f"the log directories of broker {broker}")
    return response.results


def _as_json(directory: DescribeLogDirsResult, topics: set[str]) -> dict[str, object]:
    """Describe a directory with its replicas of `topics`, or with all of them if that is empty."""
    partitions = [
        {
            "partition": f"{topic.name}-{replica.partition_index}",
            "size": replica.partition_size,
            "offsetLag": replica.offset_lag,
            "isFuture": replica.is_future_key,
        }
        for topic in directory.topics
        if not topics or topic.name in topics
        for replica in topic.partitions
    ]
    error = error_of(directory.error_code).name if directory.error_code else None
    return {"partitions": partitions, "error": error, "logDir": directory.log_dir}
