"""`tinykraft share-groups`: list, describe, reset and delete share groups and their offsets, as kafka-share-groups.sh does."""

import argparse
import sys
from collections.abc import Sequence

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.groups import DEAD, EMPTY, STABLE, Group, list_all_groups
from tinykraft.cli.client.share_offsets import alter_offsets, delete_offsets, describe_share_group, share_offsets
from tinykraft.cli.commands.groups import group_command as command
from tinykraft.cli.commands.groups.groups_describe import MISSING, assignment_text
from tinykraft.cli.commands.groups.groups_reset import Plan, plan_offsets
from tinykraft.cli.failures import meaning
from tinykraft.cli.options import run
from tinykraft.cli.risks import warn
from tinykraft.cli.tables import print_table
from tinykraft.controller.risks import of_share_offset_reset

# The members of a share group (KIP-932) read the same partitions, like a queue. Records below its start offset are done.
NAME = "share-groups"
SHARE = "Share"  # The group type in ListGroups.


def main(argv: list[str]) -> int:
    return run(command.group_parser(NAME, __doc__), argv, _run)


def _run(options: argparse.Namespace) -> int:
    acts = {"list": _list, "describe": _describe, "delete": _delete, "reset_offsets": _reset, "delete_offsets": _delete_offsets}
    return command.perform(NAME, options, acts[command.chosen_action(options, command.ACTIONS)])


def _group_ids(cluster: Cluster, options: argparse.Namespace) -> list[str]:
    if options.all_groups:
        return [group.group_id for group in list_all_groups(cluster, types=[SHARE])]
    return sorted(set(options.group))


def _list(cluster: Cluster, options: argparse.Namespace) -> int:
    found = list_all_groups(cluster, command.choices(options.state, (EMPTY, STABLE, DEAD), "--state"), [SHARE])
    if options.state is None:
        for group in found:
            print(group.group_id)
    else:
        print_table(["GROUP", "STATE"], [(group.group_id, group.group_state) for group in found], [15, 0])
    return 0


def _describe(cluster: Cluster, options: argparse.Namespace) -> int:
    def describe(group_id: str) -> None:
        group = describe_share_group(cluster, group_id)
        if not options.members and options.state is None:
            _print_offsets(cluster, group_id, verbose=options.verbose)
            return
        if group.state == EMPTY:
            print(f"\nShare group '{group_id}' has no active members.", file=sys.stderr)
        (_print_members if options.members else _print_state)(group, verbose=options.verbose)

    return command.each(NAME, _group_ids(cluster, options), describe)


def _print_offsets(cluster: Cluster, group_id: str, *, verbose: bool) -> None:
    rows = []
    for (topic, index), state in sorted(share_offsets(cluster, group_id).items()):
        # `state` is (leader epoch, start offset, lag), each -1 if unknown. Without a start offset, none of them is shown.
        numbers = [MISSING if state.start_offset < 0 or number < 0 else number for number in state]
        rows.append([group_id, topic, index, *numbers])
    if not rows:
        print(f"\nShare group '{group_id}' has no offset information.")
    columns = {"GROUP": 15, "TOPIC": 15, "PARTITION": 10, "LEADER-EPOCH": 13, "START-OFFSET": 13, "LAG": 0}
    _print(columns, rows, verbose=verbose)


def _print_members(group: Group, *, verbose: bool) -> None:
    names = ("GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID")
    columns = dict.fromkeys(names, 15) | {"#PARTITIONS": 12, "MEMBER-EPOCH": 13, "ASSIGNMENT": 0}
    rows = []
    for member in sorted(group.members, key=lambda member: member.member_id):
        identity = [group.group_id, member.member_id, member.host, member.client_id]
        rows.append([*identity, len(member.partitions), member.epoch, assignment_text(member.partitions)])
    _print(columns, rows, verbose=verbose)


def _print_state(group: Group, *, verbose: bool) -> None:
    columns = {"GROUP": 15, "COORDINATOR (ID)": 25, "STATE": 15, "GROUP-EPOCH": 12, "ASSIGNMENT-EPOCH": 17, "#MEMBERS": 0}
    coordinator = f"{group.coordinator.host}:{group.coordinator.port}  ({group.coordinator.node_id})"
    row = [group.group_id, coordinator, group.state, group.epoch, group.target_epoch, len(group.members)]
    _print(columns, [row], verbose=verbose)


def _print(columns: dict[str, int], rows: Sequence[Sequence[object]], *, verbose: bool) -> None:
    """Print a table whose `columns` map names to widths. The epoch columns are shown only with `verbose`."""
    shown = {position: name for position, name in enumerate(columns) if verbose or not name.endswith("EPOCH")}
    if rows:
        names = list(shown.values())
        print_table(names, [[row[position] for position in shown] for row in rows], [columns[name] for name in names])


def _reset(cluster: Cluster, options: argparse.Namespace) -> int:
    def reset(group_id: str) -> Plan:
        exists = True
        try:
            if describe_share_group(cluster, group_id).members:
                raise KafkaError(ErrorCode.NON_EMPTY_GROUP, f"Share group '{group_id}' is not empty. Stop its members first.")
        except KafkaError as error:
            if error.code is not ErrorCode.GROUP_ID_NOT_FOUND:
                raise
            exists = False

        def current() -> Plan:
            return {partition: state.start_offset for partition, state in share_offsets(cluster, group_id).items()}

        plan = plan_offsets(cluster, group_id, options, current)
        if options.execute:
            alter_offsets(cluster, group_id, plan)
            warn(of_share_offset_reset(group_id) if exists and plan else ())  # Records may be skipped or redelivered.
        return plan

    return command.reset_each(NAME, _group_ids(cluster, options), options, reset)


def _delete(cluster: Cluster, options: argparse.Namespace) -> int:
    # Check the group's type first, because DeleteGroups would delete a group of any type.
    groups = _group_ids(cluster, options)
    return command.delete_each(NAME, cluster, groups, check_first=lambda group_id: describe_share_group(cluster, group_id))


def _delete_offsets(cluster: Cluster, options: argparse.Namespace) -> int:
    outcomes = delete_offsets(cluster, options.group[0], options.topic)
    rows = [
        (topic.topic_name, f"Error: {meaning(topic.error_code, topic.error_message)}" if topic.error_code else "Successful")
        for topic in sorted(outcomes, key=lambda topic: topic.topic_name)
    ]
    print_table(["TOPIC", "STATUS"], rows, [15, 0])
    return int(any(outcome.error_code for outcome in outcomes))
