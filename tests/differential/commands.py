"""Parses the command line, starts the brokers that a command needs, and prints what it finds."""

import argparse
import json
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack, closing
from functools import cache
from pathlib import Path

from differential import known, recordings
from differential.comparison import Difference
from differential.families import FAMILIES
from differential.reports import described, reported, short
from differential.sequences import Pair, drawn, play, repeat, replay
from differential.session import MORE_PATIENCE_SECONDS, Step
from differential.target import Target, running

CONFIRMATIONS_MAX = 3
Targets = Callable[[str, int], Target]


def survey(arguments: argparse.Namespace, targets: Targets) -> bool:
    """Compare new sequences, and print each kind of difference once, with a short sequence that shows it."""
    total = 0
    for name in arguments.families:
        family = FAMILIES[name]
        pair = Pair(targets("kafka", family.brokers), targets("ours", family.brokers))
        counts: Counter[str] = Counter()
        attempts: Counter[str] = Counter()
        confirmed: dict[str, tuple[list[Step], Difference]] = {}
        sequences, requests, began = drawn(f"{name} {arguments.seed}"), 0, time.monotonic()
        while requests < arguments.requests / len(arguments.families):
            trace = play(family, next(sequences), pair.kafka)
            found, compared = replay(trace, pair.ours)
            requests += compared
            found = [difference for difference in found if arguments.only in difference.kind]
            counts.update(kind for kind, _ in {(difference.kind, difference.step.number) for difference in found})
            for kind, difference in {difference.kind: difference for difference in reversed(found)}.items():
                if kind not in confirmed and attempts[kind] < CONFIRMATIONS_MAX:
                    attempts[kind] += 1
                    steps = [step for step, _ in trace[: difference.step.number + 1]]
                    if arguments.quick or pair.confirmed(trace, difference):
                        confirmed[kind] = steps, difference
        print(f"\n## {name}: {len(confirmed)} kinds of difference in {requests} requests, {time.monotonic() - began:.0f} s")
        for kind, finding in sorted(confirmed.items()):
            print(f"\n### {kind} ({counts[kind]} times)")
            steps, difference = finding if arguments.quick else pair.shrunk(*finding)
            print(reported(name, steps, difference, shown=1 if arguments.quick else len(steps)), flush=True)
        for kind in sorted(counts.keys() - confirmed.keys()):
            print(f"\nDid not repeat: {kind} ({counts[kind]} times)")
        total += len(confirmed)
    return not total


def replay_files(arguments: argparse.Namespace, targets: Targets) -> bool:
    """Run the steps in files that a survey wrote, and print Kafka's answers and our differences."""
    is_same = True
    for path in arguments.files:
        brokers = FAMILIES[path.name.partition("-")[0]].brokers
        trace = repeat([Step(**step) for step in json.loads(path.read_text())], targets("kafka", brokers), MORE_PATIENCE_SECONDS)
        found, _ = replay(trace, targets("ours", brokers), MORE_PATIENCE_SECONDS)
        print(f"\n{path}: {'differs' if found else 'the same'}")
        for step, answer in trace:
            print(f"{described(step)}\n    Kafka: {short(answer)}")
            for difference in (difference for difference in found if difference.step is step):
                print(f"    ! {difference.kind}\n    ! Kafka: {short(difference.kafka)}\n    ! here:  {short(difference.ours)}")
        is_same &= not found
    return is_same


def record(arguments: argparse.Namespace, targets: Targets) -> bool:
    """Record Kafka's answers to a seeded sample anew."""
    for name in arguments.families:
        traces = recordings.sample(name, targets("kafka", FAMILIES[name].brokers), arguments.seed)
        recordings.write(recordings.path_of(name), traces)
        print(f"{name}: {len(traces)} sequences, {sum(map(len, traces))} requests", flush=True)
    return True


def manual(arguments: argparse.Namespace, targets: Targets) -> bool:
    """Write the table of known differences into docs/testing.md."""
    known.MANUAL.write_text(known.with_table(known.MANUAL.read_text()))
    return True


def serve(arguments: argparse.Namespace, targets: Targets) -> bool:
    """Run Apache Kafka until it is interrupted, for the option --kafka of other commands."""
    with running("kafka", arguments.brokers, arguments.port) as kafka:
        print(f"--kafka {kafka.ports[1]}", flush=True)
        signal.pause()
    return True


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser("tests/differential", description="Compare our broker with Apache Kafka.")
    subparsers = parser.add_subparsers(required=True)
    commands = {}
    for run in (survey, replay_files, record, manual, serve):
        commands[run] = subparsers.add_parser(run.__name__.partition("_")[0], help=run.__doc__, description=run.__doc__)
        commands[run].set_defaults(run=run, kafka=[])
    for run in (survey, record):
        commands[run].add_argument("--families", nargs="+", choices=FAMILIES, default=list(FAMILIES))
    for run in (survey, record, replay_files):
        commands[run].add_argument("--kafka", type=int, action="append", metavar="PORT", help="use a Kafka that `serve` runs")
    for run in (survey, record):
        commands[run].add_argument("--seed", type=int, default=0)
    commands[survey].add_argument("--requests", type=int, default=5000, help="for all chosen families together")
    commands[survey].add_argument("--only", default="", metavar="TEXT", help="report only the kinds that contain this text")
    commands[survey].add_argument("--quick", action="store_true", help="neither confirm nor shrink")
    commands[replay_files].add_argument("files", type=Path, nargs="+")
    commands[serve].add_argument("--brokers", type=int, choices=(1, 3), default=1)
    commands[serve].add_argument("--port", type=int, default=0, help="the first of three ports")
    return parser


def main() -> int:
    arguments = _parser().parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The brokers are then stopped too.
    with ExitStack() as stack:
        served = [stack.enter_context(closing(Target(port))) for port in arguments.kafka]

        @cache
        def targets(name: str, brokers: int) -> Target:
            matching = [target for target in served if name == "kafka" and len(target.nodes) == brokers]
            return matching[0] if matching else stack.enter_context(running(name, brokers))

        return 0 if arguments.run(arguments, targets) else 1
