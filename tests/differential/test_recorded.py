"""Replays the recorded sequences on our broker, and compares its answers with those that Apache Kafka gave."""

from collections.abc import Callable

import pytest
from differential import recordings
from differential.brokers import WAITS
from differential.comparison import Difference
from differential.covering import covered, declared
from differential.families import FAMILIES
from differential.reports import reported
from differential.sequences import replay
from differential.session import MORE_PATIENCE_SECONDS, Trace
from differential.target import Target, running


def _may_be_slowness(difference: Difference, trace: Trace) -> bool:
    """Whether a late answer, which was taken for a wait, can be the cause."""
    if difference.step.api == "ShareFetch" and difference.step.values["max_wait_ms"]:  # Its short wait may have run out.
        return True
    return difference.kind.endswith("waits here") or any(answer == WAITS for _, answer in trace[: difference.step.number])


@pytest.mark.parametrize("name", FAMILIES)
def test_our_broker_answers_as_kafka_did(name: str, ours: Callable[[int], Target]) -> None:
    target = ours(FAMILIES[name].brokers)
    for trace in recordings.read(recordings.path_of(name)):
        found, _ = replay(trace, target)
        if any(_may_be_slowness(difference, trace) for difference in found):
            found, _ = replay(trace, target, MORE_PATIENCE_SECONDS)
        for difference in found:
            steps = [step for step, _ in trace[: difference.step.number + 1]]
            pytest.fail(f"{difference.kind}\n{reported(name, steps, difference)}")


def test_every_version_and_field_that_the_broker_serves_is_recorded() -> None:
    steps = [step for name in FAMILIES for trace in recordings.read(recordings.path_of(name)) for step, _ in trace]
    missing = declared().difference(*map(covered, steps))
    assert not missing, f"let a family send these, and record it again (tests/differential/README.md): {sorted(missing)}"


def test_the_first_sequence_does_not_get_the_producer_id_that_is_the_fields_default() -> None:
    with running("ours", 1) as target:
        assert target.ask("InitProducerId", transactional_id=None)["producer_id"] > 0
