"""Conformance tests of requests that a lenient broker would serve differently: waits, timeouts, repeats and values.

`Raw` is one connection without retries, `led_topic(partitions, **settings)` creates a topic, and `built` makes a request from
plain values.
"""

from typing import Any

import pytest
from tinykraft.server.api_table import BY_KEY
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.messages.fetch import FetchRequest

from .conftest import Target
from .every_api import built
from .raw import Raw
from .test_raw_answers import MakeTopic, batch, code, eventually, fetch, led_topic, parts, produce, raw, wanted  # noqa: F401

# ruff: noqa: F811 - the parameters name the imported fixtures


def ask(raw: Raw, key: ApiKey, version: int | None = None, **values: Any) -> Any:
    version = BY_KEY[key].last if version is None else version
    return raw.ask(built(BY_KEY[key].request, values, version), version)


@pytest.mark.parametrize(("partition_max", "response_max"), [(3000, 100_000), (100_000, 3000)])
def test_a_backlog_is_served_at_once_although_whole_batches_stay_below_min_bytes(
    raw: Raw, led_topic: MakeTopic, partition_max: int, response_max: int
) -> None:
    topic = led_topic()
    for _ in range(3):
        produce(raw, topic, batch(bytes(2000)))
    topics = [wanted(topic, 0, max_bytes=partition_max)]
    raw.send(FetchRequest(max_wait_ms=20_000, min_bytes=3000, max_bytes=response_max, topics=topics), 12)
    assert raw.is_answered(10)


def test_a_partition_counts_for_no_more_than_its_limit_towards_min_bytes(raw: Raw, led_topic: MakeTopic) -> None:
    topic = led_topic()
    for _ in range(3):
        produce(raw, topic, batch(bytes(2000)))
    raw.send(FetchRequest(max_wait_ms=5000, min_bytes=4000, topics=[wanted(topic, 0, max_bytes=3000)]), 12)
    assert not raw.is_answered(0.2)


def test_last_fetched_epoch_of_a_consumer_is_compared(raw: Raw, led_topic: MakeTopic) -> None:
    topic = led_topic()
    produce(raw, topic, batch(b"a", b"b", b"c"))

    def fetched(offset: int, last_epoch: int) -> tuple[str, int, int, bool]:
        asked = wanted(topic, offset)
        asked.partitions[0].last_fetched_epoch = last_epoch
        data = parts(fetch(raw, asked))[topic, 0]
        return code(data), data.diverging_epoch.epoch, data.diverging_epoch.end_offset, bool(data.records)

    assert [fetched(4, 0), fetched(1, 0), fetched(1, -2)] == [("NONE", 0, 3, False), *[("NONE", -1, -1, True)] * 2]
    assert fetched(1, 5) == fetched(-1, 0) == ("OFFSET_OUT_OF_RANGE", -1, -1, False)


@pytest.mark.parametrize("timeout_ms", [0, -1])
def test_an_admin_request_without_time_changes_nothing(raw: Raw, target: Target, led_topic: MakeTopic, timeout_ms: int) -> None:
    topic, new = led_topic(), target.fresh("never")

    def late(key: ApiKey, **values: Any) -> Any:
        return ask(raw, key, timeout_ms=timeout_ms, **values)

    results = [
        late(ApiKey.CREATE_TOPICS, topics=[{"name": new, "num_partitions": 1, "replication_factor": 1}]).topics[0],
        late(ApiKey.CREATE_PARTITIONS, topics=[{"name": topic, "count": 2, "assignments": None}]).results[0],
        late(ApiKey.DELETE_TOPICS, topics=[{"name": topic}]).responses[0],
        late(ApiKey.DELETE_TOPICS, version=4, topic_names=[topic]).responses[0],
        late(ApiKey.ELECT_LEADERS, topic_partitions=None),
        late(ApiKey.ALTER_PARTITION_REASSIGNMENTS, topics=[{"name": topic, "partitions": [{"replicas": [1]}]}]),
    ]
    assert [code(result) for result in results] == ["REQUEST_TIMED_OUT"] * 6
    described = ask(raw, ApiKey.METADATA, topics=[{"name": topic}, {"name": new}], allow_auto_topic_creation=False).topics
    assert {found.name: len(found.partitions) for found in described} == {topic: 1, new: 0}
    served = [
        late(ApiKey.ELECT_LEADERS, topic_partitions=[]),
        late(ApiKey.LIST_PARTITION_REASSIGNMENTS, topics=None),
        late(ApiKey.DELETE_RECORDS, topics=[{"name": topic, "partitions": [{"offset": 0}]}]).topics[0].partitions[0],
    ]
    assert [code(result) for result in served] == ["NONE"] * 3


@pytest.mark.parametrize("given", [{}, {"protocol_type": "consumer"}, {"protocol_name": "range"}])
def test_sync_group_needs_its_protocol(raw: Raw, given: dict[str, str]) -> None:
    assert code(ask(raw, ApiKey.SYNC_GROUP, group_id="g", member_id="m", **given)) == "INCONSISTENT_GROUP_PROTOCOL"


def test_the_last_entry_of_a_repeated_partition_counts(raw: Raw, led_topic: MakeTopic) -> None:
    topic = led_topic()
    data = [{"name": topic, "partition_data": [{"records": batch(*[b"v"] * count)}] * 2} for count in (1, 3)]
    (produced,) = ask(raw, ApiKey.PRODUCE, 12, acks=-1, timeout_ms=10_000, topic_data=data).responses
    assert [(code(result), result.base_offset) for result in produced.partition_responses] == [("NONE", 0)]
    assert parts(fetch(raw, wanted(topic, 0)))[topic, 0].high_watermark == 3
    twice = [{"name": topic, "partitions": [{"offset": 3}, {"offset": 1}]}]
    (deleted,) = ask(raw, ApiKey.DELETE_RECORDS, timeout_ms=10_000, topics=twice).topics
    assert [result.low_watermark for result in deleted.partitions] == [1]
    assert len(ask(raw, ApiKey.METADATA, topics=[{"name": topic}] * 2).topics) == 1


def test_values_of_settings_are_parsed_as_by_java(raw: Raw, target: Target) -> None:
    def is_valid(name: str, value: str) -> bool:
        topic = {"name": target.fresh("never"), "num_partitions": 1, "replication_factor": 1}
        topics = [topic | {"configs": [{"name": name, "value": value}]}]
        return code(ask(raw, ApiKey.CREATE_TOPICS, topics=topics, validate_only=True).topics[0]) != "INVALID_CONFIG"

    for name, valid, invalid in [
        ("retention.ms", ["+05", "\x015", "\u0665"], ["86_400_000", "\u00a05", "\U0001d7d3", "5L"]),
        ("min.cleanable.dirty.ratio", ["0.5f", "0x1p-1", "1."], ["0_0.5", "\u0660.\u0665", "nan"]),
        ("unclean.leader.election.enable", [" TRUE"], ["\u00a0true", "1"]),
        ("cleanup.policy", ["", "delete , delete"], ["compact,", ",", "compact,\u00a0delete"]),
        ("leader.replication.throttled.replicas", ["0:1,,0:2", "*,"], ["*,*"]),
    ]:
        assert [value for value in valid + invalid if is_valid(name, value)] == valid


def test_quotas_come_in_kafkas_order(raw: Raw) -> None:
    keys = ["producer_byte_rate", "consumer_byte_rate", "controller_mutation_rate", "request_percentage"]
    user, client = ({"entity_type": kind, "entity_name": name} for kind, name in (("user", "u1"), ("client-id", "c")))

    def alter(**op: Any) -> list[list[str]]:
        entries = [{"entity": parts, "ops": [{"key": key, **op} for key in sorted(keys)]} for parts in ([user, client], [user])]
        return [
            [part.entity_type for part in result.entity]
            for result in ask(raw, ApiKey.ALTER_CLIENT_QUOTAS, entries=entries).entries
        ]

    def described() -> list[Any]:
        return ask(raw, ApiKey.DESCRIBE_CLIENT_QUOTAS, components=[{"entity_type": "user", "match": "u1"}]).entries

    assert alter(value=1e9) == [["user"], ["client-id", "user"]]
    eventually(lambda: len(described()) == 2)
    assert [[value.key for value in entry.values] for entry in described()] == [keys, keys]
    alter(remove=True)
    eventually(lambda: not described())
