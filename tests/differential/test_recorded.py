"""Replays the recorded sequences on our broker, and compares its answers with those that Apache Kafka gave."""

from collections.abc import Callable

import pytest
from differential import known, recordings
from differential.covering import covered, declared
from differential.families import FAMILIES
from differential.reports import reported
from differential.sequences import replay
from differential.session import MORE_PATIENCE_SECONDS
from differential.target import Target


@pytest.mark.parametrize("name", FAMILIES)
def test_our_broker_answers_as_kafka_did(name: str, ours: Callable[[int], Target]) -> None:
    target, unmended = ours(FAMILIES[name].brokers), known.unmended(name)
    for trace in recordings.read(recordings.path_of(name)):
        found, _ = replay(trace, target)
        if any(difference.kind.endswith("waits here") and difference.kind not in unmended for difference in found):
            found, _ = replay(trace, target, MORE_PATIENCE_SECONDS)  # The machine may only have been slow.
        for difference in found:
            if difference.kind not in unmended:
                steps = [step for step, _ in trace[: difference.step.number + 1]]
                pytest.fail(f"{difference.kind}\n{reported(name, steps, difference)}")


def test_every_version_and_field_that_the_broker_serves_is_recorded() -> None:
    steps = [step for name in FAMILIES for trace in recordings.read(recordings.path_of(name)) for step, _ in trace]
    missing = declared().difference(*map(covered, steps))
    assert not missing, f"let a family send these, and record it again (tests/differential/README.md): {sorted(missing)}"
