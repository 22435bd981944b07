"""Computes the new offsets for `--reset-offsets` of `consumer-groups` and `share-groups`, and reads and writes them as CSV.

One of the options in `SCENARIOS` chooses the offsets. An offset outside the log is clamped to its start or end, with a warning.
"""

import argparse
import csv
import io
import sys
import time
from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime, timedelta

from tinykraft_wire.client.properties import BLANKS
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.group_offsets import NO_OFFSET, all_commits, commit
from tinykraft.cli.client.groups import DEAD, EMPTY, describe_group
from tinykraft.cli.client.offsets import EARLIEST, LATEST, TopicPartition, list_offsets
from tinykraft.cli.failures import UsageError
from tinykraft.cli.files import read_text
from tinykraft.cli.options import partitions_of
from tinykraft.cli.risks import warn
from tinykraft.cli.tables import print_table
from tinykraft.config.durations import parse_duration_ms
from tinykraft.controller.risks import of_offset_reset

SCENARIOS = ("to_offset", "shift_by", "to_datetime", "by_duration", "to_earliest", "to_latest", "to_current", "from_file")
Plan = dict[TopicPartition, int]  # A group's offset for each partition.


def reset_offsets(cluster: Cluster, group: str, options: argparse.Namespace) -> Plan:
    """Return a group's new offsets, and commit them with --execute. Raises KafkaError if the group has members."""
    try:
        state = describe_group(cluster, group).state
    except KafkaError as error:
        if error.code is not ErrorCode.GROUP_ID_NOT_FOUND:
            raise
        state = DEAD
    if state not in (EMPTY, DEAD):
        text = f"Assignments can only be reset if the group '{group}' is inactive, but the current state is {state}."
        raise KafkaError(ErrorCode.NON_EMPTY_GROUP, f"{text} Stop its members first.")
    current = {key: NO_OFFSET if stored is None else stored.offset for key, stored in all_commits(cluster, group).items()}
    plan = plan_offsets(cluster, group, options, lambda: current)
    if options.execute:
        commit(cluster, group, plan)
        warn(of_offset_reset(group, current, plan))  # Warns if the new offsets skip unread records.
    return plan


def plan_offsets(cluster: Cluster, group: str, options: argparse.Namespace, current: Callable[[], Plan]) -> Plan:
    """Return the new offsets that the options select. `current()` fetches the group's offsets, in which -1 means none."""
    if options.from_file is not None:
        plans = read_plan(options.from_file, options.group or [])
        if group not in plans:
            raise UsageError(f"No reset plan for group {group} found in {options.from_file}.")
        return within_ends(cluster, plans[group])
    wanted = sorted(current()) if options.all_topics else _partitions(cluster, options)
    if options.to_offset is not None:
        return within_ends(cluster, dict.fromkeys(wanted, options.to_offset))
    if options.to_earliest or options.to_latest:
        return list_offsets(cluster, wanted, EARLIEST if options.to_earliest else LATEST)
    if options.to_current or options.shift_by is not None:
        return _from_current(cluster, current(), wanted, options.shift_by)
    if options.to_datetime is not None:
        return _at_time(cluster, wanted, moment_ms(options.to_datetime))
    return _at_time(cluster, wanted, time.time_ns() // 1_000_000 - duration_ms(options.by_duration))


def _from_current(cluster: Cluster, offsets: Plan, wanted: list[TopicPartition], shift_by: int | None) -> Plan:
    """Apply --shift-by, or --to-current if `shift_by` is None. The latter uses the log end where no offset is committed."""
    current = {partition: offset for partition, offset in offsets.items() if offset >= 0}
    absent = [partition for partition in wanted if partition not in current]
    present = {partition: current[partition] for partition in wanted if partition in current}
    if shift_by is None:
        return present | list_offsets(cluster, absent, LATEST)
    if absent:
        topic, index = absent[0]
        raise UsageError(f"Cannot shift offset for partition {topic}-{index} since there is no current committed offset")
    return within_ends(cluster, {partition: offset + shift_by for partition, offset in present.items()})


def _partitions(cluster: Cluster, options: argparse.Namespace) -> list[TopicPartition]:
    """Return the partitions that --topic names. Raises KafkaError if one does not exist."""
    wanted = []
    for text in options.topic:
        topic, indexes = partitions_of(text)
        existing = cluster.leaders(topic)
        missing = [index for index in indexes or [] if index not in existing]
        if missing:
            names = ",".join(f"{topic}-{index}" for index in missing)
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f'The partitions "{names}" do not exist')
        wanted += [(topic, index) for index in (indexes or existing)]
    return sorted(set(wanted))


def within_ends(cluster: Cluster, asked: Mapping[TopicPartition, int]) -> Plan:
    """Clamp each offset to the start and end of its log, and warn about those that change."""
    starts, ends = list_offsets(cluster, asked, EARLIEST), list_offsets(cluster, asked, LATEST)
    plan = {}
    for partition, offset in asked.items():
        plan[partition] = min(max(offset, starts[partition]), ends[partition])
        if plan[partition] != offset:
            how = "higher than latest" if offset > ends[partition] else "lower than earliest"
            name = f"{partition[0]}-{partition[1]}"
            text = f"New offset ({offset}) is {how} offset for topic partition {name}. Value will be set to {plan[partition]}."
            print(f"WARN {text}", file=sys.stderr)
    return plan


def _at_time(cluster: Cluster, wanted: list[TopicPartition], timestamp: int) -> Plan:
    if timestamp < 0:
        raise UsageError("the time is before 1970, older than any record; use --to-earliest")
    plan = list_offsets(cluster, wanted, timestamp)
    absent = sorted(partition for partition, offset in plan.items() if offset < 0)  # No record at or after that time.
    for topic, index in absent:
        print(f"\nWarn: Partition {index} from topic {topic} is empty. Falling back to latest known offset.")
    return plan | list_offsets(cluster, absent, LATEST)


def moment_ms(text: str) -> int:
    """Parse `YYYY-MM-DDThh:mm:ss.sss` (UTC by default) into epoch milliseconds. Raises UsageError if it is malformed."""
    try:
        moment = datetime.fromisoformat(text)
        if "T" not in text:
            raise ValueError
    except ValueError:
        raise UsageError(
            f"--to-datetime {text} is not of the form YYYY-MM-DDThh:mm:ss.sss, e.g. 2026-01-31T09:30:00.000"
        ) from None
    moment = moment.replace(tzinfo=UTC) if moment.tzinfo is None else moment
    return int((moment - datetime(1970, 1, 1, tzinfo=UTC)) / timedelta(milliseconds=1))


def duration_ms(text: str) -> int:
    """Parse an ISO 8601 duration, `PnDTnHnMnS`, into milliseconds. Raises UsageError if it is malformed."""
    milliseconds = parse_duration_ms(text)
    if milliseconds is None:
        raise UsageError(f"--by-duration {text} is not of the form PnDTnHnMnS, e.g. PT1H30M or P7D")
    return milliseconds


def read_plan(file: str, groups: list[str]) -> dict[str, Plan]:
    """Read a CSV file from --export, whose rows are `[group,]topic,partition,offset`. Raises UsageError for a malformed row."""
    plans: dict[str, Plan] = {}
    for number, written in enumerate(csv.reader(io.StringIO(read_text(file), newline=None)), 1):
        row = [cell.strip(BLANKS) for cell in written]
        # Spreadsheets add empty cells and rows.
        while row and not row[-1]:
            row.pop()
        if not row:
            continue
        cells = [groups[0], *row] if len(row) == 3 and len(groups) == 1 else row  # With one --group, a row may omit it.
        try:
            group, topic, partition, offset = cells
            plans.setdefault(group, {})[topic, int(partition)] = int(offset)
        except ValueError:
            form = "topic,partition,offset" if len(groups) == 1 else "group,topic,partition,offset"
            raise UsageError(f"{file}, line {number}: {','.join(row)} is not of the form {form}") from None
    return plans


def export_plans(plans: Mapping[str, Plan], *, with_group: bool) -> str:
    """Return the plans as the CSV text that `read_plan` accepts."""
    out = io.StringIO()
    writer = csv.writer(out, lineterminator="\n")
    for group, topic, partition, offset in _rows(plans):
        writer.writerow([group, topic, partition, offset] if with_group else [topic, partition, offset])
    return out.getvalue()


def print_plans(plans: Mapping[str, Plan]) -> None:
    print_table(["GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"], list(_rows(plans)), [15, 15, 10, 0])


def _rows(plans: Mapping[str, Plan]) -> Iterable[tuple[str, str, int, int]]:
    return [
        (group, topic, partition, offset)
        for group, plan in sorted(plans.items())
        for (topic, partition), offset in sorted(plan.items())
    ]
