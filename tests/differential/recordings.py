"""Keeps Apache Kafka's answers to a seeded sample of sequences, one file for each family.

A file holds the requests too, so replaying it needs neither Java nor the generators, and a change of those does not outdate it.
"""

import json
import lzma
from contextlib import closing
from dataclasses import asdict
from itertools import islice
from pathlib import Path

from differential.comparison import differences
from differential.covering import covered, declared
from differential.families import FAMILIES
from differential.sequences import ACTIONS, drawn, repeat
from differential.session import PATIENCE_SECONDS, Session, Step, Trace
from differential.target import Target

TESTDATA = Path(__file__).with_name("testdata")
SEQUENCES_MIN, SEQUENCES_MAX = 8, 40
# Sequences on three brokers are slow, and have no version or field of their own.
REPLICATED_SEQUENCES = 2
# A sample is complete after this many sequences in a row without a new version or field.
MISSES_MAX = 4


def write(path: Path, traces: list[Trace]) -> None:
    lines = (json.dumps([[asdict(step), answer] for step, answer in trace], separators=(",", ":")) + "\n" for trace in traces)
    path.write_bytes(lzma.compress("".join(lines).encode()))


def read(path: Path) -> list[Trace]:
    lines = lzma.decompress(path.read_bytes()).splitlines()
    return [[(Step(**step), answer) for step, answer in json.loads(line)] for line in lines]


def path_of(family: str) -> Path:
    return TESTDATA / f"{family}.jsonl.xz"


def sample(family: str, kafka: Target, seed: int) -> list[Trace]:
    """Play sequences that prefer the versions and fields which are not covered yet, until they find no more."""
    chosen, uncovered, misses = list[Trace](), declared(), 0
    sequences, actions = (SEQUENCES_MAX, ACTIONS) if FAMILIES[family].brokers == 1 else (REPLICATED_SEQUENCES, ACTIONS // 2)
    for seeds in islice(drawn(f"{family} {seed}"), sequences):
        with closing(Session(kafka)) as session:
            trace = FAMILIES[family](session, uncovered).play(seeds[:actions])
        new = uncovered.intersection(name for step, _ in trace for name in covered(step))
        misses = 0 if new else misses + 1
        if (new or len(chosen) < SEQUENCES_MIN) and _is_steady(trace, kafka):
            chosen.append(trace)
            uncovered -= new
        if misses >= MISSES_MAX and len(chosen) >= SEQUENCES_MIN:
            break
    return chosen


def _is_steady(trace: Trace, kafka: Target) -> bool:
    """Whether Kafka gives the same answers again, also when it has more time."""
    again = repeat([step for step, _ in trace], kafka, 5 * PATIENCE_SECONDS)
    return len(again) == len(trace) and not any(differences(*old, new) for old, (_, new) in zip(trace, again, strict=True))
