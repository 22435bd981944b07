"""Runs the measurements that encode their own requests on a real broker, with tiny sizes, and tests what they verify."""

from collections.abc import Iterator
from contextlib import closing
from statistics import mean

import pytest
from tinykraft_wire.record.batch import read_header
from tinykraft_wire.record.builder import build_batch

from bench.broker import compaction, encoded_requests, measurements, small_requests
from bench.harness import record_loop
from bench.harness.brokers import Broker, InterpretedBroker
from bench.harness.events import VALUE_BYTES, events
from bench.harness.senders import BatchSender
from bench.report.table import BOUNDS

pytestmark = [pytest.mark.full, pytest.mark.skipif("sys.platform != 'linux'", reason="reads Linux's CPU clocks")]


@pytest.fixture(scope="module")
def broker() -> Iterator[Broker]:
    with InterpretedBroker() as started:
        measurements.first_record(started)
        yield started


def test_form_of_the_record_loop_is_read_from_the_log(broker: Broker) -> None:
    record_loop.verify_form(broker, record_loop.INTERPRETED)
    with pytest.raises(RuntimeError, match="record loop is compiled"):
        record_loop.verify_form(broker, record_loop.COMPILED)


@pytest.mark.parametrize("codec", encoded_requests.CODECS)
def test_batches_have_the_codec_and_the_values_that_their_rows_name(codec: str) -> None:
    records = list(events(2000, key_count=400))
    batches = list(encoded_requests.full_batches(records, codec, 0))
    headers = [read_header(batch.encoded) for batch in batches]
    assert {header.codec for header in headers} == {encoded_requests.CODECS[codec]}
    assert sum(header.records_count for header in headers) == len(records)
    assert sum(batch.value_bytes for batch in batches) == sum(len(record.value) for record in records)
    assert mean(len(record.value) for record in records) == pytest.approx(VALUE_BYTES, rel=0.02)


def test_each_figure_of_events_and_compaction_has_a_goal(broker: Broker, monkeypatch: pytest.MonkeyPatch) -> None:
    # It would wait for the files of all other tests.
    monkeypatch.setattr("os.sync", lambda: None)
    figures = compaction.compact(broker, "compacted", 100_000)
    for codec in encoded_requests.CODECS:
        figures |= encoded_requests.produce_events(broker, codec, codec, 100_000)
    assert set(figures) == {name for name in BOUNDS[1] if name.startswith(("compaction", "produce 100 B events"))}


def test_broker_accepts_the_small_requests(broker: Broker) -> None:
    measurements.create_topic(broker, "wide", partitions=small_requests.TOPIC_PARTITIONS)
    for measure in (small_requests.many_partitions, small_requests.small_producers, small_requests.offset_commits):
        (cost,) = measure(broker, "wide", 0).values()
        assert cost > 0


def test_one_refused_partition_fails_a_measurement(broker: Broker) -> None:
    batch = build_batch([(None, b"x")])
    sender = BatchSender(broker.bootstrap_servers, "first", [0, 99], batch)
    with closing(sender), pytest.raises(RuntimeError, match="UNKNOWN_TOPIC_OR_PARTITION"):
        sender.send_pipelined(1)
