"""`tinykraft consumer-groups`: list, describe, reset and delete groups and their offsets, as kafka-consumer-groups.sh does."""

import argparse

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
    OffsetDeleteResponse,
)

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.group_offsets import with_coordinator_retries
from tinykraft.cli.client.groups import CLASSIC, CONSUMER, STATES, describe_group, list_groups
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.commands.groups import group_command as command
from tinykraft.cli.commands.groups.group_command import ACTIONS
from tinykraft.cli.commands.groups.groups_describe import print_members, print_offsets, print_state
from tinykraft.cli.commands.groups.groups_reset import reset_offsets
from tinykraft.cli.failures import Failure, check, meaning
from tinykraft.cli.options import Parser, partitions_of, run
from tinykraft.cli.tables import print_table
from tinykraft.patterns.syntax import PatternError, translate

NAME = "consumer-groups"


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = command.group_parser(NAME, __doc__)
    parser.add_argument("--type", nargs="?", const="", metavar="TYPES", help="with --list: types, or the groups of a type")
    parser.add_argument("--validate-regex", metavar="REGEX", help="tell whether a consumer could subscribe with this pattern")
    return parser


def _run(options: argparse.Namespace) -> int:
    action = command.chosen_action(options, (*ACTIONS, "validate_regex"))
    if options.validate_regex is not None:
        return _validate_regex(options.validate_regex)
    acts = {"list": _list, "describe": _describe, "delete": _delete, "reset_offsets": _reset, "delete_offsets": _delete_offsets}
    return command.perform(NAME, options, acts[action])


def _group_ids(cluster: Cluster, options: argparse.Namespace) -> list[str]:
    if options.all_groups:
        return [group.group_id for group in list_groups(cluster)]
    return sorted(set(options.group))


def _validate_regex(regex: str) -> int:
    """Print whether the pattern is valid. As with Kafka's tool, the exit status is 0 either way."""
    try:
        translate(regex, is_strict=True)  # The broker's own parser of subscription patterns.
    except PatternError as error:
        print(f"The regular expression `{regex}` is invalid: {error}.")
    else:
        print(f"The regular expression `{regex}` is valid.")
    return 0


def _list(cluster: Cluster, options: argparse.Namespace) -> int:
    states = command.choices(options.state, STATES, "--state")
    types = command.choices(options.type, (CLASSIC, CONSUMER), "--type")
    found = list_groups(cluster, states, types)
    if options.state is None and options.type is None:  # Given without a value, each is "": it adds a column and no filter.
        for group in found:
            print(group.group_id)
        return 0
    width = max([15, *(len(group.group_id) for group in found)]) + 10  # The column widths of Kafka's tool.
    columns = [("GROUP", [group.group_id.ljust(width) for group in found])]
    if options.type is not None:
        columns.append(("TYPE", [(group.group_type or "Unknown").capitalize().ljust(20) for group in found]))
    if options.state is not None:
        columns.append(("STATE", [(group.group_state or "Unknown").ljust(20) for group in found]))
    print(" ".join([columns[0][0].ljust(width), *(name.ljust(20) for name, _ in columns[1:])]))
    for row in zip(*(cells for _, cells in columns), strict=True):
        print(" ".join(row))
    return 0


def _describe(cluster: Cluster, options: argparse.Namespace) -> int:
    def describe(group_id: str) -> None:
        group = describe_group(cluster, group_id)
        if options.members:
            print_members(group, verbose=options.verbose)
        elif options.state is not None:
            print_state(group, verbose=options.verbose)
        else:
            print_offsets(cluster, group, verbose=options.verbose)

    return command.each(NAME, _group_ids(cluster, options), describe)  # A failing group does not stop the others.


def _reset(cluster: Cluster, options: argparse.Namespace) -> int:
    return command.reset_each(NAME, _group_ids(cluster, options), options, lambda group: reset_offsets(cluster, group, options))


def _delete(cluster: Cluster, options: argparse.Namespace) -> int:
    return command.delete_each(NAME, cluster, _group_ids(cluster, options))


def _delete_offsets(cluster: Cluster, options: argparse.Namespace) -> int:
    group = options.group[0]
    wanted: dict[str, list[int]] = {}
    for text in options.topic:
        topic, indexes = partitions_of(text)  # Parses `topic:0,1`. None means all partitions.
        wanted.setdefault(topic, []).extend(indexes if indexes is not None else sorted(cluster.leaders(topic)))
    request = OffsetDeleteRequest(
        group_id=group,
        topics=[
            OffsetDeleteRequestTopic(
                name=topic, partitions=[OffsetDeleteRequestPartition(partition_index=index) for index in sorted(set(indexes))]
            )
            for topic, indexes in sorted(wanted.items())
        ],
    )

    def ask() -> list[tuple[TopicPartition, int]]:
        response = cluster.coordinator(group).ask(request, OffsetDeleteResponse)
        check(response.error_code, f"group '{group}'")
        results = [(topic.name, result) for topic in response.topics for result in topic.partitions]
        return [((name, result.partition_index), result.error_code) for name, result in results]

    outcomes = with_coordinator_retries(cluster, group, ask)
    failed = any(code != ErrorCode.NONE for _, code in outcomes)
    if not failed:
        print(f"Request succeeded for deleting offsets from group {group}.")
    rows = [
        (topic, index, "Successful" if code == ErrorCode.NONE else f"Error: {meaning(code)}")
        for (topic, index), code in sorted(outcomes)
    ]
    print_table(["TOPIC", "PARTITION", "STATUS"], rows, [15, 10, 15])
    if failed:
        raise Failure("Encountered some partition-level error, see the details above.")
    return 0
