"""`manage.py inbox_positions` shows where the inbox reads next. `--to` previews a move, and `--execute` makes it."""

from collections.abc import Mapping, Sequence
from typing import Any

from confluent_kafka import KafkaException
from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import DatabaseError

from servicekit.config.project import bootstrap_servers, inbox_group
from servicekit.consuming.positions import DependencyDown, Partition, StartRefused
from servicekit.inbox.handling import Inbox, declared_groups, make_inbox
from servicekit.inbox.positions import KEEP
from servicekit.inbox.starting import LATEST, Places, StartingPositions, configured_start, parse_start


class Command(BaseCommand):
    help = "Show the inbox's positions (the next offsets to read), or move them. A move is only a preview without --execute."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--group", help="only this consumer group; a move needs it if the project has several")
        parser.add_argument("--to", metavar="PLACE", help="earliest, latest, committed, a time (2027-03-01T09:00Z) or an offset")
        parser.add_argument("--topic", action="append", metavar="TOPIC[:PARTITION]", help="only this one; may be repeated")
        parser.add_argument("--execute", action="store_true", help="move the positions; the worker may keep running")

    def handle(self, *args: Any, **options: Any) -> None:
        if options["execute"] and options["to"] is None:
            raise CommandError("--execute needs --to, which says where to move the positions")
        try:
            groups = [options["group"]] if options["group"] else declared_groups() or [inbox_group()]
            if len(groups) > 1 and (options["to"] is not None or options["topic"]):
                raise CommandError(f"name the group with --group: {', '.join(groups)}")
            for group in groups:
                if len(groups) > 1:
                    self.stdout.write(f"The group {group}:")
                self._run(make_inbox(group), options["to"], options["topic"] or [], execute=options["execute"])
        except (DependencyDown, ImproperlyConfigured, StartRefused) as error:
            raise CommandError(str(error)) from error
        except KafkaException as error:
            raise CommandError(f"the offsets cannot be read from {bootstrap_servers()}: {error.args[0].str()}") from error
        except DatabaseError as error:
            raise CommandError(f"the inbox's tables cannot be used; has `manage.py migrate` run? {error}") from error

    def _run(self, inbox: Inbox, place: str | None, names: Sequence[str], *, execute: bool) -> None:
        servers = bootstrap_servers()
        places = Places(servers, inbox.group, inbox.topics)
        partitions = _chosen(places.partitions(), names)
        start = configured_start(inbox.group, inbox.store.declared)
        store = StartingPositions(inbox.store, servers, inbox.topics, start)
        positions = store.positions(partitions)
        targets = {} if place is None else _targets(places, partitions, place)
        # The ranges are read last, so that they include an end that has just been looked up.
        ranges = places.topics.committed_ranges(partitions)
        _require_within(targets, ranges)
        if place is None:
            committed = places.committed(partitions)
            last_column = {partition: str(committed.get(partition, "-")) for partition in partitions}
        else:
            last_column = {key: _describe_move(positions[key], targets.get(key), ranges[key]) for key in partitions}
        self._print_table(ranges, positions, "COMMITTED" if place is None else "NEW POSITION", last_column)
        if place is None:
            return
        if any(target < (positions[partition] or 0) for partition, target in targets.items()):
            self.stdout.write(f"Events that were handled in the last {KEEP.days} days are dropped as duplicates.")
        if execute:
            if start == LATEST:
                store.store_latest()  # Before the first start, the other partitions need their positions now.
            topics = places.topics.describe({topic for topic, _ in partitions})
            store.move(targets, {name: topic.id for name, topic in topics.items()})
        self.stdout.write(f"moved positions: {len(targets)}" if execute else "This is a preview. Add --execute to move them.")

    def _print_table(
        self,
        ranges: Mapping[Partition, range],
        positions: Mapping[Partition, int | None],
        last_title: str,
        last_column: Mapping[Partition, str],
    ) -> None:
        rows = [("TOPIC", "PARTITION", "LOG START", "LOG END", "POSITION", last_title)]
        for partition, offsets in ranges.items():
            position = "-" if positions[partition] is None else str(positions[partition])
            rows.append((*map(str, (*partition, offsets.start, offsets.stop)), position, last_column[partition]))  # type: ignore[arg-type]
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        for row in rows:
            self.stdout.write("  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())


def _chosen(partitions: Sequence[Partition], names: Sequence[str]) -> list[Partition]:
    """Return the partitions that `--topic` names, or all. Raises CommandError if a name is none of them."""
    if not partitions:
        raise CommandError("the inbox has no handler for a topic that exists; see @handles in your consumers.py")
    by_name = {name: [(topic, number) for topic, number in partitions if name in (topic, f"{topic}:{number}")] for name in names}
    if unknown := [name for name, found in by_name.items() if not found]:
        known = ", ".join(f"{topic}:0 to {topic}:{last}" for topic, last in dict(partitions).items())
        raise CommandError(f"the inbox does not read {', '.join(unknown)}; it reads {known}")
    return sorted({partition for found in by_name.values() for partition in found}) if names else list(partitions)


def _targets(places: Places, partitions: Sequence[Partition], place: str) -> dict[Partition, int]:
    if place.strip().isdecimal():
        if len(partitions) > 1:
            raise CommandError("an offset belongs to one partition; name that with --topic TOPIC:PARTITION")
        return {partitions[0]: int(place)}
    try:
        start = parse_start(place)
    except ValueError as error:
        raise CommandError(f"--to: {error}") from None
    return places.offsets(partitions, start)


def _require_within(targets: Mapping[Partition, int], ranges: Mapping[Partition, range]) -> None:
    for (topic, number), target in targets.items():
        offsets = ranges[topic, number]
        if not offsets.start <= target <= offsets.stop:
            allowed = f"choose one from {offsets.start} to {offsets.stop}, or earliest or latest"
            raise CommandError(f"the offset {target} is not in the log of {topic}:{number}; {allowed}")


def _describe_move(position: int | None, target: int | None, offsets: range) -> str:
    if target is None:
        return "unchanged, because the group has no committed offset"
    distance = target - (offsets.start if position is None else position)
    if distance == 0:
        return str(target)
    return f"{target} (skips {distance} offsets)" if distance > 0 else f"{target} (reads {-distance} offsets again)"
