"""Conformance tests of offsets with a retention time of their own, against tinykraft and Apache Kafka.

The brokers are this file's own, because their frequent check of the retention would delete the empty groups of other tests.
"""

from collections.abc import Callable, Iterator

import pytest
from peers.apache_kafka import ApacheKafka
from repeats import soak_after
from tinykraft.testing import BrokerProcess
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup
from waiting import wait_until

from .conftest import OVERRIDES, Target
from .raw import Raw
from .test_groups_raw import commit_offsets

SETTINGS = OVERRIDES | {"offsets.retention.check.interval.ms": "100"}


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache-kafka"]))
def target(request: pytest.FixtureRequest) -> Iterator[Target]:
    if request.param != "ours":
        request.getfixturevalue("kafka_jars")
    broker = BrokerProcess if request.param == "ours" else ApacheKafka
    with broker(overrides=SETTINGS) as running:
        yield Target(request.param, running.bootstrap_servers)


def groups_with_offsets(raw: Raw, groups: list[str]) -> set[str]:
    request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=group, topics=None) for group in groups])
    return {group.group_id for group in raw.ask(request, 9).groups if group.topics}


@pytest.mark.full
@pytest.mark.parametrize("version", [2, 3, 4])
def test_only_the_retention_time_minus_1_means_the_brokers(target: Target, make_topic: Callable[..., str], version: int) -> None:
    topic = make_topic()
    retentions = {target.fresh("group"): retention_ms for retention_ms in (-1, 100_000_000, -2, -(2**62), -(2**63), 0)}
    for group, retention_ms in retentions.items():
        commit_offsets(target, group, topic, [7], version=version, retention_time_ms=retention_ms)
    groups = list(retentions)
    kept = set(groups[:2])
    with Raw(target) as raw:
        wait_until(lambda: groups_with_offsets(raw, groups) == kept, "the other offsets to expire")
