"""`tinykraft delete-records`: delete records before an offset, with the options and the output of kafka-delete-records.sh.

As there, a partition that fails is reported in the output, and the exit status is 0.
"""

import argparse
from collections.abc import Iterator

from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopic,
)

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.group_offsets import committed
from tinykraft.cli.client.groups import list_all_groups
from tinykraft.cli.client.offsets import TopicPartition, by_leader
from tinykraft.cli.client.share_offsets import share_offsets
from tinykraft.cli.commands.partitions_file import read_partitions
from tinykraft.cli.failures import UsageError, meaning
from tinykraft.cli.options import Parser, client_settings, connect, make_parser, run
from tinykraft.cli.risks import warn
from tinykraft.controller.risks import Risk, of_deleted_records

# How long the leader waits for its followers to delete the records.
TIMEOUT_MS = 30_000
FORMAT = '{"partitions": [{"topic": "foo", "partition": 1, "offset": 1}], "version": 1}'


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser("delete-records", __doc__)
    parser.add_argument(
        "--offset-json-file", metavar="FILE", help=f"the new start offset of each partition (-1: its end): {FORMAT}"
    )
    return parser


def _run(options: argparse.Namespace) -> int:
    if options.offset_json_file is None:
        raise UsageError("--offset-json-file is needed")
    parts = read_partitions(options.offset_json_file, FORMAT, ("partition", "offset"))
    offsets = {(part["topic"], part["partition"]): part["offset"] for part in parts}
    with connect(options, "delete-records", client_settings(options.command_config, [])) as cluster:
        print("Executing records delete operation")
        results = _delete(cluster, offsets)
    print("Records delete operation completed:")
    for line in results:
        print(line)
    return 0


def _delete(cluster: Cluster, offsets: dict[TopicPartition, int]) -> list[str]:
    """Send DeleteRecords to the leaders, and return a line of output for each partition."""
    leaders = {topic: cluster.leaders(topic) for topic in sorted({topic for topic, _ in offsets})}
    lines, starts = [], {}
    for leader, topics in by_leader(sorted(offsets), leaders).items():
        request = DeleteRecordsRequest(
            topics=[
                DeleteRecordsTopic(
                    name=topic,
                    partitions=[DeleteRecordsPartition(partition_index=index, offset=offsets[topic, index]) for index in indexes],
                )
                for topic, indexes in topics.items()
            ],
            timeout_ms=TIMEOUT_MS,
        )
        for topic in cluster.node(leader).ask(request, DeleteRecordsResponse, timeout_s=2 * TIMEOUT_MS / 1000).topics:
            for partition in topic.partitions:
                code = error_of(partition.error_code)
                outcome = f"error: {meaning(code)}" if code else f"low_watermark: {partition.low_watermark}"
                lines.append(f"partition: {topic.name}-{partition.partition_index}\t{outcome}")
                if not code:
                    starts[topic.name, partition.partition_index] = partition.low_watermark
    warn(_risks(cluster, starts) if starts else ())  # `starts` has the new log start offsets (low watermarks).
    return lines


def _risks(cluster: Cluster, starts: dict[TopicPartition, int]) -> Iterator[Risk]:
    """Yield a warning for each group that had not read the deleted records, among the groups that the user may describe."""
    for group in list_all_groups(cluster):
        if group.protocol_type == "share":
            offsets = {key: state.start_offset for key, state in share_offsets(cluster, group.group_id).items()}
        else:
            offsets = {key: commit.offset for key, commit in committed(cluster, group.group_id).items()}
        yield from of_deleted_records(group.group_id, offsets, starts)
        cluster.forget_coordinator(group.group_id)  # Closes this group's connection, so that they do not pile up.
