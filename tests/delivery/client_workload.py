"""The workload of a real client: idempotent producers write numbered records in small batches, with several in flight.

Each client is a program in `programs/` with the same three commands:

- `producer RECORDS BYTES` replaces the producer with a new one, whose batches are limited to either.
- `send TOPIC PARTITION VALUE` queues a record. Its value is its number.
- `flush` waits for all reports, and prints each as `VALUE offset OFFSET` (-1 if it has none) or `VALUE error TEXT`.
"""

import itertools
import random
import shutil
import subprocess
import sys
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

import pytest
from delivery.ledger import Report, record_problems
from delivery.program import PROGRAMS, Program
from delivery.topics import Topics
from peers.java import PROGRAM_FLAGS, compiled, jars, java
from prerequisites import ROOT

# Java and franz-go limit a batch only in bytes, and franz-go to no less than 512. So the values are padded with zeros.
VALUE_BYTES = 300
RECORD_OVERHEAD_BYTES, BATCH_OVERHEAD_BYTES = 20, 200


class ClientWorkload:
    """A `scenario.Workload` whose ledger has the delivery report of every record."""

    def __init__(self, program: Program) -> None:
        self._program = program
        self._numbers = itertools.count()
        self._in_flight: dict[int, tuple[str, int]] = {}  # The topic and partition of each record, by its number.
        self._reports: dict[tuple[str, int], list[Report]] = defaultdict(list)

    def new_producer(self, rng: random.Random) -> None:
        # librdkafka sends a second batch early only while fewer than five records are in flight.
        records = rng.choice((1, 1, 2, 3, 4, 50))
        self._program.tell("producer", records, BATCH_OVERHEAD_BYTES + records * (VALUE_BYTES + RECORD_OVERHEAD_BYTES))

    def start_burst(self, rng: random.Random, topic: str, partitions: Sequence[int], partition_count: int) -> None:
        for partition in rng.choices(partitions, k=rng.randint(5, 20) * len(partitions)):
            number = next(self._numbers)
            self._in_flight[number] = (topic, partition)
            self._program.tell("send", topic, partition, str(number).zfill(VALUE_BYTES))

    def finish_burst(self) -> int:
        reports = [_parse_report(line) for line in self._program.ask("flush")]
        for report in reports:
            self._reports[self._in_flight.pop(report.number)].append(report)
        assert not self._in_flight, "these records got no delivery report"
        return sum(report.error is None for report in reports)

    def problems(self, topics: Topics) -> list[str]:
        return [
            f"{topic}, partition {index}: {problem}"
            for topic in topics.partition_counts
            for index, log in enumerate(topics.read(topic, int))
            for problem in record_problems(self._reports[topic, index], log)
        ]


def _parse_report(line: str) -> Report:
    value, outcome, detail = line.split(" ", 2)
    if outcome == "error":
        return Report(int(value), error=detail)
    return Report(int(value), offset=int(detail) if int(detail) >= 0 else None)


# The commands that start the programs. Each takes the bootstrap servers as a further argument.


def librdkafka_command() -> list[str]:
    return [sys.executable, str(PROGRAMS / "librdkafka_producers.py")]


def java_command() -> list[str]:
    return java([*PROGRAM_FLAGS, "Producers"], log_level="WARN", classpath=[compiled(PROGRAMS / "Producers.java"), *jars()])


def franz_go_command(directory: Path) -> list[str]:
    """Compile the program in a copy of the Go example's module, which pins franz-go."""
    if shutil.which("go") is None:
        pytest.skip("go 1.21 or newer is not installed")
    module = shutil.copytree(ROOT / "broker/examples/go", directory / "go")
    shutil.copy(PROGRAMS / "producers.go", module)
    subprocess.run(["go", "build", "-o", "producers", "producers.go"], cwd=module, check=True)
    return [str(module / "producers")]
