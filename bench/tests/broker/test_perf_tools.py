"""Tests the parsing of the output of Kafka's producer and consumer performance tools, on samples from Kafka 4.3.1.

The tools count a MB as 2**20 bytes and the parsers convert to 10**6, so 100 MB/s becomes 104.8576. The second argument of a
parser is the expected number of records.
"""

import pytest

from bench.broker.perf_tools import parse_consumed, parse_produced

PRODUCED = """1 records sent, 0.1 records/sec (0.00 MB/sec), 8110.0 ms avg latency, 8110.0 ms max latency.
8000 records sent, 657.624332 records/sec (100.00 MB/sec), 149.17 ms avg latency, 8110.00 ms max latency, \
88 ms 50th, 592 ms 95th, 751 ms 99th, 844 ms 99.9th.
"""
NAMES = (
    "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, "
    "fetch.MB.sec, fetch.nMsg.sec\n"
)
CONSUMED = "2026-12-24 12:04:38:924, 2026-12-24 12:04:50:102, 7.6294, 0.6825, 8000, 715.6915, 3100, 8078, 200.0000, 990.3441\n"
GAVE_UP = "WARNING: Exiting before consuming the expected number of records: timeout (10000 ms) exceeded.\n"


def test_producer_figures_come_from_the_last_summary_line() -> None:
    assert parse_produced(PRODUCED, 8000) == {
        "kafka-producer-perf-test 1 kB, MB/s": pytest.approx(104.8576),
        "kafka-producer-perf-test 1 kB, acknowledged p99, ms": 751,
    }


# The throughput comes from the column fetch.MB.sec (200), not from MB.sec.
def test_consumer_throughput_excludes_the_rebalance_time() -> None:
    assert parse_consumed(NAMES + CONSUMED, 8000) == {"kafka-consumer-perf-test 1 kB, MB/s": pytest.approx(209.7152)}


@pytest.mark.parametrize("output", ["", PRODUCED.splitlines()[0], PRODUCED])
def test_producer_output_with_too_few_records_raises(output: str) -> None:
    with pytest.raises(RuntimeError, match="did not report 9000 records"):
        parse_produced(output, 9000)


@pytest.mark.parametrize("output", ["", NAMES, NAMES + GAVE_UP + CONSUMED])
def test_consumer_output_with_too_few_records_raises(output: str) -> None:
    with pytest.raises(RuntimeError, match="did not report 9000 records"):
        parse_consumed(output, 9000)
