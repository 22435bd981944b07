"""Tests that the replication settings of `__transaction_state` default to values derived from `__consumer_offsets`.

The offsets topic of `SHIPPED` has one replica. Each case gives settings, and the expected (replication factor, min ISR).
"""

import pytest
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED

OFFSETS, REPLICAS, MIN_ISR = (
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "transaction.state.log.min.isr",
)


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, (1, 1)),
        ({OFFSETS: "3"}, (3, 2)),
        ({OFFSETS: "3", REPLICAS: "1"}, (1, 1)),
        ({REPLICAS: "5"}, (5, 2)),
        ({OFFSETS: "3", MIN_ISR: "3"}, (3, 3)),
    ],
)
def test_replication_factor_and_min_isr_default_from_the_offsets_topic(given: dict[str, str], expected: tuple[int, int]) -> None:
    config = BrokerConfig(SHIPPED | given)
    assert (config.transaction_state_log_replication_factor, config.transaction_state_log_min_isr) == expected
