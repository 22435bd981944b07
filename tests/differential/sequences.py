"""Plays sequences on Apache Kafka, replays them on our broker, and confirms and shrinks those that show a difference."""

from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from dataclasses import dataclass
from random import Random

from differential.comparison import Difference, differences, have_diverged
from differential.family import Family
from differential.known import has_reason
from differential.session import MORE_PATIENCE_SECONDS, PATIENCE_SECONDS, Session, Step, Trace
from differential.symbols import Unbound
from differential.target import Target

ACTIONS = 30
SHRINKING_RUNS_MAX = 30


def drawn(seed: int | str) -> Iterator[list[int]]:
    """Yield the seeds of one sequence after another."""
    random = Random(seed)
    while True:
        yield [random.getrandbits(32) for _ in range(ACTIONS)]


def play(family: type[Family], seeds: Iterable[int], target: Target, patience_seconds: float = PATIENCE_SECONDS) -> Trace:
    with closing(Session(target, patience_seconds)) as session:
        return family(session).play(seeds)


def repeat(steps: Iterable[Step], target: Target, patience_seconds: float) -> Trace:
    """Run steps again, but for those that lack an earlier one."""
    trace = []
    with closing(Session(target, patience_seconds)) as session:
        for step in steps:
            with suppress(Unbound):
                trace.append((step, session.run(step)))
    return trace


def replay(trace: Trace, target: Target, patience_seconds: float = PATIENCE_SECONDS) -> tuple[list[Difference], int]:
    """Return the differences from Kafka's answers that have no reason, and how many steps were compared."""
    found, compared = [], 0
    with closing(Session(target, patience_seconds)) as session, suppress(Unbound):
        for step, expected in trace:
            answer = session.run(step, expected)
            compared += 1
            if new := differences(step, expected, answer):
                found += [difference for difference in new if not has_reason(difference)]
                if have_diverged(step, expected, answer):
                    break
    return found, compared


@dataclass
class Pair:
    kafka: Target
    ours: Target

    def shows(self, steps: list[Step], kind: str, patience_seconds: float = MORE_PATIENCE_SECONDS) -> Difference | None:
        """Run the steps anew on both, and return their first difference of this kind."""
        found, _ = replay(repeat(steps, self.kafka, patience_seconds), self.ours, patience_seconds)
        return next((difference for difference in found if difference.kind == kind), None)

    def confirmed(self, trace: Trace, difference: Difference) -> list[Step] | None:
        """Return the steps up to a difference if they show it again, which a race or a slow machine would hardly do."""
        steps = [step for step, _ in trace if step.number <= difference.step.number]
        return steps if self.shows(steps, difference.kind) else None

    def shrunk(self, steps: list[Step], difference: Difference) -> tuple[list[Step], Difference]:
        """Drop steps while the difference remains, in ever smaller runs (delta debugging)."""
        (*kept, last), kind = steps, difference.kind
        for start in (kept[:0], kept[:1]):  # Most differences need no state, or only what the family begins with.
            if self.shows([*start, last], kind, PATIENCE_SECONDS):
                kept = start
                break
        size, runs = len(kept) // 2, 0
        while size:
            for start in reversed(range(0, len(kept), size)):
                candidate, runs = kept[:start] + kept[start + size :], runs + 1
                if runs <= SHRINKING_RUNS_MAX and self.shows([*candidate, last], kind, PATIENCE_SECONDS):
                    kept = candidate
            size //= 2
        shown = self.shows([*kept, last], kind)
        return ([*kept, last], shown) if shown else (steps, difference)
