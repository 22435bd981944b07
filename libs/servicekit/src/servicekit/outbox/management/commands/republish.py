"""`manage.py republish` publishes the current state of this service's database as events again, so that Kafka's log matches it.

By default it repairs a disagreement, such as a lost log or a restored database. `--routine` repairs nothing: it repeats the
state so that older records can be deleted from the log. `--consumed` names a file with the offsets that the consumers have
applied, so that they can skip unchanged state, and `--partition` limits the run. `--check` only compares log and database.
"""

import json
from argparse import ArgumentParser, ArgumentTypeError
from contextlib import closing
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaException
from django.core.management.base import BaseCommand, CommandError

from servicekit.config.project import service_name
from servicekit.consuming.log_ends import TopicMissing
from servicekit.consuming.positions import Partition
from servicekit.envelope import format_time
from servicekit.management.progress import ProgressLines
from servicekit.outbox import position_table, refusals, tasks
from servicekit.upkeep.republishing.bulk import Consumed
from servicekit.upkeep.republishing.examining import Examiner
from servicekit.upkeep.republishing.run import RepublishFailed, Result, republish
from servicekit.upkeep.republishing.tables import configured_publisher


def topic_and_number(text: str) -> Partition:
    """argparse type: a partition in Kafka's notation, such as article-topic-2."""
    topic, _, number = text.rpartition("-")
    if not (topic and number.isdecimal()):
        raise ArgumentTypeError(f"{text!r} is not allowed; a topic, a hyphen and a partition's number are")
    return topic, int(number)


class Command(BaseCommand):
    help = "Publish the present state again, with versions above the log's where that has another. The worker must run."
    requires_system_checks: list[str] = []  # noqa: RUF012 - Django's own shape

    def add_arguments(self, parser: ArgumentParser) -> None:
        mode = parser.add_mutually_exclusive_group()
        mode.add_argument("--check", action="store_true", help="publish nothing; exit status 1 if log and database disagree")
        mode.add_argument("--routine", action="store_true", help="only if log and database agree")
        mode.add_argument("--accept-loss", action="store_true", help="even if the log is all that is left of a lost database")
        parser.add_argument("--consumed", type=Path, metavar="FILE", help="with --routine: what the consumers have, and may skip")
        parser.add_argument(
            "--partition", type=topic_and_number, action="append", metavar="TOPIC-N", help="with --routine: only this; repeatable"
        )
        parser.add_argument("--json", action="store_true", help="print the progress and then the result as lines of JSON")

    def handle(self, *args: Any, **options: Any) -> None:
        if options["consumed"] and not options["routine"]:
            raise CommandError("--consumed needs --routine: after a repair, the consumers must apply every event")
        if options["partition"] and not options["routine"]:
            raise CommandError("--partition needs --routine: a repair must publish every row")
        if options["check"]:
            self._check()
            # Also print the errors that block a whole topic in the outbox, for `board status` when it cannot reach the workers.
            refused = [str(group) for group in refusals.summary() if group.error in refusals.OF_TOPIC]
            self.stdout.write(json.dumps({"refused": refused}) if options["json"] else "the log and the database agree")
            return
        try:
            consumed = Consumed.read(options["consumed"]) if options["consumed"] else None
        except ValueError as error:
            raise CommandError(str(error)) from error
        progress = ProgressLines(self.stdout, is_wanted=options["json"])
        try:
            result = republish(
                routine=options["routine"],
                accept_loss=options["accept_loss"],
                progress=progress,
                consumed=consumed,
                partitions=options["partition"],
            )
        except RepublishFailed as error:
            raise CommandError(str(error)) from error
        if not options["routine"]:
            # Have the apps enqueue their Celery tasks again: they may have been lost with the log, and a backup has none.
            tasks.renew_lost()
        text = f"republished {result.events} events; corrected {result.raised} rows, deleted {result.deleted}"
        self.stdout.write(_as_json(result) if options["json"] else text)

    def _check(self) -> None:
        publisher = configured_publisher()  # The topics and tables that this service republishes.
        if publisher is None:
            raise CommandError(f"{service_name()} has no setting REPUBLISH")
        try:
            with closing(Examiner(publisher)) as examiner:
                examiner.examine_with_retries()  # Compares log and database, and records any fault in a table.
        except (KafkaException, TopicMissing) as error:
            raise CommandError(f"the log cannot be read: {error}") from error
        if fault := position_table.describe(position_table.standing()):  # `standing` returns the row with the recorded fault.
            raise CommandError(fault)


def _as_json(result: Result) -> str:
    begins: dict[str, dict[int, int]] = {}  # The offsets at which the republish began, by topic and partition.
    for (topic, partition), offset in sorted(result.begins.items()):
        begins.setdefault(topic, {})[partition] = offset
    return json.dumps(vars(result) | {"run": format_time(result.run), "begins": begins})
