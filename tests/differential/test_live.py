"""Sends new sequences to Apache Kafka and to our broker, and compares the answers."""

from collections.abc import Callable

import pytest
from differential.families import FAMILIES
from differential.reports import reported
from differential.sequences import ACTIONS, Pair, play, replay
from differential.target import Target
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]


@pytest.mark.parametrize("name", FAMILIES)
def test_our_broker_answers_as_kafka_does(
    name: str, apache_kafka: Callable[[int], Target], ours: Callable[[int], Target]
) -> None:
    family = FAMILIES[name]
    pair = Pair(apache_kafka(family.brokers), ours(family.brokers))

    # Each seed is one action. Hypothesis draws the seeds and not the requests, which depend on what Kafka has answered so far.
    # For the same reason, the steps are shrunk and not the seeds.
    @given(st.lists(st.integers(0, 2**32), min_size=ACTIONS // 2, max_size=2 * ACTIONS, unique=True))
    @settings(
        max_examples=200,
        database=None,
        phases=[Phase.generate],
        report_multiple_bugs=False,
        suppress_health_check=list(HealthCheck),
    )
    def compare(seeds: list[int]) -> None:
        trace = play(family, seeds, pair.kafka)
        for difference in replay(trace, pair.ours)[0]:
            if steps := pair.confirmed(trace, difference):
                pytest.fail(f"{difference.kind}\n{reported(name, *pair.shrunk(steps, difference))}")

    compare()
