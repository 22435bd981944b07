"""Checks with Kafka's dump-log that tinykraft and Apache Kafka write the same files and records for transactions.

A `Transactor` is a transactional producer made of raw requests, whose methods return the names of error codes. It speaks the
`OLD` protocol, or the `NEW` one (version 2, KIP-890), which raises the producer epoch at the end of each transaction.
"""

import json
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from peers.apache_kafka import ApacheKafka, tool
from repeats import soak_after
from tinykraft.testing import BrokerProcess
from tinykraft.testing.topics import create_topic
from waiting import wait_until

from .conftest import Target
from .dump_log import dump_log_problems
from .raw import Raw
from .test_groups_raw import is_loaded
from .transactor import NEW, OLD, Transactor, code, list_offset, wait_for_coordinator

pytestmark = pytest.mark.usefixtures("kafka_jars")
OVERRIDES = {"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}
GROUP = "g"


def fill(bootstrap_servers: str) -> None:
    """Write transactions with producer 0 (old protocol) and producer 1 (version 2) to the topic "out".

    Offsets 0-3 are their records and 4-5 the commit markers, 6-9 are records and 10-11 the abort markers. Offset 12 is a
    transaction that producer 0 leaves open.
    """
    topic = create_topic(bootstrap_servers, "out", 1, {})
    with Raw(Target("", bootstrap_servers)) as raw:
        wait_for_coordinator(raw)
        wait_until(lambda: is_loaded(raw, GROUP) and code(list_offset(raw, topic, 0)) == "NONE", "the broker is ready")
        old, new = Transactor(raw, "old", OLD), Transactor(raw, "new", NEW)
        assert old.init() == new.init() == "NONE"
        for commit in (True, False):
            for producer in (old, new):
                producer.write(topic, b"a", b"b")
                assert producer.send_offset(GROUP, topic, 5) == "NONE"
            assert new.end(commit=commit) == old.end(commit=commit) == "NONE"
        old.write(topic, b"open")


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache_kafka"]))
def data(request: pytest.FixtureRequest, kafka_jars: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Yield the data directory of a broker that was stopped after `fill`."""
    home = tmp_path_factory.mktemp("transactions")
    if request.param == "ours":
        with BrokerProcess(overrides=OVERRIDES, directory=home) as broker:
            fill(broker.bootstrap_servers)
        yield broker.data
    else:
        with ApacheKafka(overrides=OVERRIDES) as kafka:
            fill(kafka.bootstrap_servers)
            kafka.stop()
            yield kafka.data_directory()
    shutil.rmtree(home)


def dumped(data: Path, pattern: str, *options: str) -> str:
    """Return the output of Kafka's dump-log tool for the newest file that matches the pattern."""
    done = tool("dump-log", "--deep-iteration", *options, "--files", str(max(data.glob(pattern))))
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def records(text: str) -> list[tuple[Any, Any]]:
    """Key and value of each record that a decoder has printed."""
    return [(json.loads(key), json.loads(value)) for key, value in re.findall(r" key: (\{.*\}) payload: (\{.*\})$", text, re.M)]


@pytest.mark.full
def test_data_directory_passes_dump_log(data: Path) -> None:
    assert dump_log_problems(data) == []


def test_log_has_commit_and_abort_markers(data: Path) -> None:
    text = dumped(data, "out-*/*.log")
    assert re.findall(r"^\| offset: (\d+) .* endTxnMarker: (\w+) coordinatorEpoch: (\d+)$", text, re.M) == [
        ("4", "COMMIT", "0"),
        ("5", "COMMIT", "0"),
        ("10", "ABORT", "0"),
        ("11", "ABORT", "0"),
    ]
    batches = re.findall(r"producerId: (\d+) producerEpoch: (\d+) .* isTransactional: true isControl: true", text)
    assert batches == [("1", "1"), ("0", "0"), ("1", "2"), ("0", "0")]


def test_transaction_index_lists_the_aborted_transactions(data: Path) -> None:
    assert dumped(data, "out-*/*.txnindex").splitlines()[1:] == [
        "version: 0 producerId: 1 firstOffset: 8 lastOffset: 10 lastStableOffset: 6",
        "version: 0 producerId: 0 firstOffset: 6 lastOffset: 11 lastStableOffset: 12",
    ]


def test_producer_snapshot_records_the_open_transaction(data: Path) -> None:
    pattern = r"^producerId: (\d+) producerEpoch: (\d+) coordinatorEpoch: (\d+) currentTxnFirstOffset: (\S+)"
    assert sorted(re.findall(pattern, dumped(data, "out-*/*.snapshot"), re.M)) == [
        ("0", "0", "0", "OptionalLong[12]"),
        ("1", "2", "0", "OptionalLong.empty"),
    ]


def test_transaction_log_records_each_state_change(data: Path) -> None:
    found = records(dumped(data, "__transaction_state-0/*.log", "--transaction-log-decoder"))
    assert {(key["type"], value["version"]) for key, value in found} == {("0", "1")}

    def history(transactional_id: str) -> list[tuple[int, int, int, int]]:
        """State, epoch, number of topics, and version of the protocol."""
        values = [value["data"] for key, value in found if key["data"] == {"transactionalId": transactional_id}]
        return [
            (
                state["transactionStatus"],
                state["producerEpoch"],
                len(state["transactionPartitions"] or ()),
                state.get("clientTransactionVersion", 0),
            )
            for state in values
        ]

    empty, ongoing, prepare_commit, prepare_abort, complete_commit, complete_abort = range(6)
    assert history("old") == [
        (empty, 0, 0, 0),
        *[(ongoing, 0, 1, 0), (ongoing, 0, 2, 0), (prepare_commit, 0, 2, 0), (complete_commit, 0, 0, 0)],
        *[(ongoing, 0, 1, 0), (ongoing, 0, 2, 0), (prepare_abort, 0, 2, 0), (complete_abort, 0, 0, 0)],
        (ongoing, 0, 1, 0),
    ]
    assert history("new") == [
        (empty, 0, 0, 0),
        *[(ongoing, 0, 1, 2), (ongoing, 0, 2, 2), (prepare_commit, 1, 2, 2), (complete_commit, 1, 0, 2)],
        *[(ongoing, 1, 1, 2), (ongoing, 1, 2, 2), (prepare_abort, 2, 2, 2), (complete_abort, 2, 0, 2)],
    ]


def test_transactional_offsets_are_written_with_their_markers(data: Path) -> None:
    text = dumped(data, "__consumer_offsets-0/*.log", "--offsets-decoder")
    # Type 1 is an offset commit.
    offsets = [(key["data"]["group"], value["data"]["offset"]) for key, value in records(text) if key["type"] == "1"]
    assert offsets == [(GROUP, 5)] * 4
    batches = re.findall(r"producerId: (\d+) producerEpoch: (\d+) .* isTransactional: true isControl: false", text)
    assert batches == [("0", "0"), ("1", "0"), ("0", "0"), ("1", "1")]
    assert re.findall(r"endTxnMarker: (\w+)", text) == ["COMMIT", "COMMIT", "ABORT", "ABORT"]
