"""Tests reading records for display from a real broker, with every codec and oversized batches, and reading topic settings.

`before(connection, (topic, partition), offset, count)` returns an `Excerpt` with the last records below the offset, or below the
log end for None. A batch that is too large to decode appears in it as `Unreadable`. The fixture `kafka_topic` creates a new
topic.
"""

import asyncio
import random
from collections.abc import Callable
from typing import TypeVar

import pytest
from tinykraft.testing import BrokerProcess
from tinykraft_cluster import records
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import NoResponse, Query, ask_once
from tinykraft_cluster.records import Excerpt, Unreadable, before, offset_at, since
from tinykraft_cluster.settings import partition_bytes, topic_settings
from tinykraft_cluster.snapshots import address_of
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.compression import GZIP, LZ4, NONE, SNAPPY, ZSTD
from tinykraft_wire.record.records import Record
from waiting import TIMEOUT_SECONDS

T = TypeVar("T")
# The last version of Produce in which topics have names.
BY_NAME = 12


def run_query(broker: BrokerProcess, query: Query[T]) -> T:
    """Connect to the broker, and return the result of `query`, an async function of the connection."""
    return asyncio.run(ask_once(address_of(broker.bootstrap_servers), query, TIMEOUT_SECONDS))


def produce(broker: BrokerProcess, topic: str, *values: bytes, codec: int = NONE) -> None:
    """Write the values as exactly one batch, which a normal client does not guarantee, with timestamps 1 ms apart."""
    written = [Record(0, 1000 + number, b"key %d" % number, value, [("h", b"1")]) for number, value in enumerate(values)]
    partition = PartitionProduceData(index=0, records=build_batch(written, codec=codec))
    request = ProduceRequest(
        acks=-1, timeout_ms=int(TIMEOUT_SECONDS * 1000), topic_data=[TopicProduceData(name=topic, partition_data=[partition])]
    )
    found = run_query(broker, lambda connection: connection.ask(request, ProduceResponse, version_max=BY_NAME))
    assert found.responses[0].partition_responses[0].error_code == 0


def values(found: Excerpt) -> list[bytes | None]:
    return [record.value for record in found.records if isinstance(record, Record)]


@pytest.mark.parametrize("codec", [NONE, GZIP, SNAPPY, LZ4, ZSTD])
def test_before_returns_the_last_records_below_an_offset_with_every_codec(
    codec: int, kafka_broker: BrokerProcess, kafka_topic: Callable[..., str]
) -> None:
    topic = kafka_topic()
    written = [b"%d " % number * 50 for number in range(40)]
    produce(kafka_broker, topic, *written, codec=codec)

    async def ask_all(connection: Connection) -> list[Excerpt]:
        return [await before(connection, (topic, 0), offset, 10) for offset in (None, 40, 25, 4, 0, 9999)]

    newest, end, middle, start, nothing, beyond = run_query(kafka_broker, ask_all)
    assert (newest.log_start, newest.log_end, values(newest)) == (0, 40, written[30:])
    assert newest == end == beyond
    assert values(middle) == written[15:25]
    assert values(start) == written[:4]
    assert nothing.records == ()
    first = newest.records[0]
    assert isinstance(first, Record)
    assert (first.offset, first.timestamp, first.key, list(first.headers)) == (30, 1030, b"key 30", [("h", b"1")])


def test_offset_at_finds_a_timestamp_and_since_reads_from_there_to_the_end(
    kafka_broker: BrokerProcess, kafka_topic: Callable[..., str]
) -> None:
    topic = kafka_topic()
    produce(kafka_broker, topic, b"a", b"b", b"c")

    async def ask_all(connection: Connection) -> tuple[int | None, int | None, list[bytes | None]]:
        found = await offset_at(connection, (topic, 0), 1001)
        rest = [record.value async for record in since(connection, (topic, 0), found or 0)]
        return found, await offset_at(connection, (topic, 0), 5000), rest

    assert run_query(kafka_broker, ask_all) == (1, None, [b"b", b"c"])
    # A broker that does not lead the partition knows nothing about its records.
    with pytest.raises(NoResponse):
        run_query(kafka_broker, lambda connection: offset_at(connection, (topic, 99), 1001))


def test_before_returns_only_the_newest_records_that_fit_the_byte_limit(
    kafka_broker: BrokerProcess, kafka_topic: Callable[..., str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(records, "READ_BYTES_MAX", 100_000)
    monkeypatch.setattr(records, "FETCH_BYTES", 50_000)
    topic = kafka_topic()
    written = [random.randbytes(30_000) for _ in range(12)]
    for value in written:
        produce(kafka_broker, topic, value)
    found = values(run_query(kafka_broker, lambda connection: before(connection, (topic, 0), None, 10)))
    assert found == written[-2:]


def test_oversized_batches_are_returned_as_unreadable_with_the_reason(
    kafka_broker: BrokerProcess, kafka_topic: Callable[..., str], monkeypatch: pytest.MonkeyPatch
) -> None:
    topic = kafka_topic()
    produce(kafka_broker, topic, *[b"0" * 100_000] * 5, codec=ZSTD)
    produce(kafka_broker, topic, *[b"x"] * 30)
    produce(kafka_broker, topic, b"last")
    monkeypatch.setattr(records, "BATCH_BYTES_MAX", 100_000)
    monkeypatch.setattr(records, "BATCH_RECORDS_MAX", 20)
    found = run_query(kafka_broker, lambda connection: before(connection, (topic, 0), None, 50)).records
    assert [(batch.offset, batch.last) for batch in found if isinstance(batch, Unreadable)] == [(0, 4), (5, 34)]
    assert [batch.problem for batch in found if isinstance(batch, Unreadable)] == [
        "the records are larger than 100000 bytes when decompressed",
        "30 records in one batch",
    ]
    assert [record.value for record in found if isinstance(record, Record)] == [b"last"]


def test_topic_settings_list_overrides_first_and_partition_bytes_gives_sizes(
    kafka_broker: BrokerProcess, kafka_topic: Callable[..., str]
) -> None:
    topic = kafka_topic(partitions=2, **{"retention.ms": "1000000"})
    produce(kafka_broker, topic, b"x" * 1000)
    settings = run_query(kafka_broker, lambda connection: topic_settings(connection, topic))
    assert [(setting.name, setting.value) for setting in settings if setting.is_own] == [("retention.ms", "1000000")]
    assert settings[0].is_own and ("cleanup.policy", "delete") in {(setting.name, setting.value) for setting in settings}
    sizes = run_query(kafka_broker, lambda connection: partition_bytes(connection, topic, [0, 1]))
    assert sizes[0] > 1000 and sizes[1] == 0
