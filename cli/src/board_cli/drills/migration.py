"""Drills (experiments) that migrate the board's brokers to Apache Kafka and back, one by one, while simulated users post.

The quiz question is whether the board stops, the log files are copied, or the same files are used. The result is `Outcome(index
of the answer, whether the lesson's statement holds, measurements)`. `ApacheKafka` is a stored setting: its `brokers` are the ids
that the supervisor starts as Apache Kafka instead of tinykraft, this project's broker.
"""

import os
import re
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import BinaryIO

from board_lessons.text import Text

from board_cli.deployment import apache_kafka, kafka_clients
from board_cli.deployment.apache_kafka import ApacheKafka
from board_cli.drills import texts
from board_cli.drills.drill import BACK_SECONDS, TOPIC, Drill, Outcome
from board_cli.errors import CliError
from board_cli.installation import PROGRAM, tinykraft
from board_cli.waiting import attempts

MOVE_SECONDS = 180.0  # A JVM starts slowly on a busy machine.
# `migrate check` is retried, because it fails while a replica of any topic is behind for a moment.
CHECK_SECONDS, CHECK_AGAIN_SECONDS = 30.0, 1.0
ORDER = re.compile(r"^order: (?P<ids>[\d, ]+) ", re.MULTILINE)  # `migrate check` lists the brokers still to move in this line.
REPLICA_DIRECTORY = re.compile(rf"{TOPIC}-\d+")


def move_to_kafka(drill: Drill) -> Outcome:
    kafka = apache_kafka.installed()

    def move_next(unmoved_ids: Sequence[int]) -> None:
        next_id, *later_ids = unmoved_ids
        brokers = tuple(node for node in drill.layout.broker_ids if node not in later_ids)
        _move(drill, next_id, replace(kafka, brokers=brokers), texts.TO_KAFKA)

    return _move_all(drill, move_next)


def move_back(drill: Drill) -> Outcome:
    kafka = apache_kafka.chosen(drill.layout.data)
    if kafka is None or not kafka.brokers:
        raise CliError(f"no broker of this board is Apache Kafka; {PROGRAM} drill move-to-kafka moves them there")

    def move_next(unmoved_ids: Sequence[int]) -> None:
        next_id, *later_ids = unmoved_ids
        _move(drill, next_id, replace(kafka, brokers=tuple(later_ids)), texts.BACK_FROM_KAFKA)

    return _move_all(drill, move_next, "--back")


BOARD_STOPS, FILES_ARE_COPIED, SAME_FILES = range(3)  # Indexes of the answers in `board_lessons.drills`.


def _move_all(drill: Drill, move_next: Callable[[Sequence[int]], None], *options: str) -> Outcome:
    """Move one broker after the other, in the order of `tinykraft migrate check`. Open segments reveal if files are replaced."""
    moves = []
    drill.draw_roles(TOPIC)
    with drill.posting() as posting, ExitStack() as stack:
        segments = {path: stack.enter_context(path.open("rb")) for path in _segments(drill)}
        while unmoved_ids := check(drill, *options):
            began = time.monotonic()
            move_next(unmoved_ids)
            moves.append((began, time.monotonic()))
        if not moves:
            raise CliError("every broker has been moved already, so there is nothing to measure")
        copied = not all(_is_same(path, file) for path, file in segments.items())
        facts = drill.settle(posting)  # Waits until the posts are visible, and counts those that are lost.
    # The board stopped if a post waited longer than the move during which it was written. Moves vary too much for a fixed limit.
    stopped = bool(posting.refused) or any(posting.longest_wait(began, ended) > ended - began for began, ended in moves)
    answer = after_move(stopped=stopped, copied=copied)
    return Outcome(answer, answer == SAME_FILES and not facts["lost"], facts)


def _segments(drill: Drill) -> list[Path]:
    """Return the active segment of each replica of the topic.

    A broker may delete other files at any time: older segments after a purge, and the renamed directory of a replica that has
    moved to another broker. That would look as if they had been copied.
    """
    directories = [drill.layout.data / drill.layout.broker_name(node) for node in drill.layout.broker_ids]
    replicas = [path for directory in directories for path in directory.glob("*") if REPLICA_DIRECTORY.fullmatch(path.name)]
    newest = [max(replica.glob("*.log"), default=None) for replica in replicas]
    return [path for path in newest if path is not None]


def _is_same(path: Path, file: BinaryIO) -> bool:
    """Return whether the path still leads to this open file. An inode is not reused while it is open."""
    return path.exists() and os.path.samestat(path.stat(), os.fstat(file.fileno()))


def after_move(*, stopped: bool, copied: bool) -> int:
    """Choose the answer. `stopped`: posts were refused, or a post stayed invisible for as long as a broker was down."""
    if stopped:
        return BOARD_STOPS
    return FILES_ARE_COPIED if copied else SAME_FILES


def _move(drill: Drill, broker_id: int, kafka: ApacheKafka, text: Text) -> None:
    """Restart a broker with the program that `kafka` assigns to it. If that fails, restore the previous assignment."""
    data = drill.layout.data
    old_setting = apache_kafka.chosen(data) or replace(kafka, brokers=())
    kafka.save(data)
    drill.report(text, name=drill.layout.broker_name(broker_id))
    try:
        drill.restart(broker_id, MOVE_SECONDS)
    except BaseException:
        old_setting.save(data)
        raise


def check(drill: Drill, *options: str) -> list[int]:
    """Return the order in which `tinykraft migrate check` would move the brokers. Raises CliError if they cannot be moved now."""
    command = (tinykraft(), "migrate", "check", *options, *kafka_clients.options(drill.layout))
    for _ in attempts(CHECK_SECONDS, CHECK_AGAIN_SECONDS):
        try:
            result = subprocess.run(command, capture_output=True, text=True, timeout=BACK_SECONDS, check=False)
        except subprocess.TimeoutExpired as error:
            raise CliError(f"the brokers did not answer within {BACK_SECONDS:.0f} s; see {PROGRAM} status") from error
        order = ORDER.search(result.stdout)
        if result.returncode == 0:
            return [int(node) for node in order["ids"].split(",")] if order is not None else []
    raise CliError(f"the brokers cannot be moved now:\n{result.stdout}{result.stderr}")
