"""Tests `tinykraft transactions`, and the console consumer's isolation levels, against a real broker."""

import time

import pytest
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.retrying import with_retries
from tinykraft.cli.failures import check
from tinykraft.testing import BrokerProcess
from tinykraft_wire.client.retriable import RETRIABLE
from tinykraft_wire.protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.record.builder import build_batch

from ..conftest import Fresh, MakeTopic, Run

MINUTE_MS = 60_000
# The timestamp of all records. It is old enough for `find-hanging`, which by default looks for more than 15 minutes.
WRITTEN_MS = time.time_ns() // 1_000_000 - 20 * MINUTE_MS


class Producer:
    """A minimal transactional producer, which can write one record to each partition of a transaction.

    It uses transaction version 2 (KIP-890), in which a Produce request of version 12 adds its partition to the transaction.
    """

    def __init__(self, cluster: Cluster, name: str) -> None:
        self._cluster, self.name = cluster, name
        cluster.transaction_coordinator(name)
        with_retries(self._init, RETRIABLE)

    def _init(self) -> None:
        request = InitProducerIdRequest(transactional_id=self.name, transaction_timeout_ms=10 * MINUTE_MS)
        given = self._cluster.any().ask(request, InitProducerIdResponse)
        check(given.error_code)
        self.id, self.epoch = given.producer_id, given.producer_epoch

    def write(self, topic: str, value: bytes = b"v", index: int = 0, version: int = 12) -> None:
        batch = build_batch(
            [(None, value)], WRITTEN_MS, producer_id=self.id, producer_epoch=self.epoch, base_sequence=0, transactional=True
        )
        data = TopicProduceData(name=topic, partition_data=[PartitionProduceData(index=index, records=batch)])
        request = ProduceRequest(transactional_id=self.name, acks=-1, timeout_ms=30_000, topic_data=[data])

        def ask() -> None:
            response = self._cluster.any().ask(request, ProduceResponse, version_max=version)
            check(response.responses[0].partition_responses[0].error_code)

        with_retries(ask, RETRIABLE)

    def end(self, *, commit: bool) -> None:
        request = EndTxnRequest(transactional_id=self.name, producer_id=self.id, producer_epoch=self.epoch, committed=commit)
        response = self._cluster.any().ask(request, EndTxnResponse)
        check(response.error_code)
        self.epoch = response.producer_epoch


@pytest.fixture
def producer(cluster: Cluster, fresh: Fresh) -> Producer:
    return Producer(cluster, fresh("worker"))


def test_list_and_describe_show_an_open_transaction(run: Run, producer: Producer, make_topic: MakeTopic) -> None:
    own = ("--transactional-id-pattern", producer.name)
    describe = ("transactions", "describe", "--transactional-id", producer.name)
    assert run(*describe).lines == [
        "CoordinatorId TransactionalId ProducerId ProducerEpoch TransactionState TransactionTimeoutMs "
        "CurrentTransactionStartTimeMs TransactionDurationMs TopicPartitions",
        f"1 {producer.name} {producer.id} 0 Empty 600000 None None",
    ]
    topic = make_topic(2)
    producer.write(topic, index=1)
    producer.write(topic, index=0)
    header = "TransactionalId Coordinator ProducerId TransactionState"
    assert run("transactions", "list", *own).lines == [header, f"{producer.name} 1 {producer.id} Ongoing"]
    assert run("transactions", "list", *own, "--duration-filter", "3600000").lines == [header]
    *_, state, _, start_ms, duration_ms, partitions = run(*describe).lines[1].split()
    assert (state, partitions) == ("Ongoing", f"{topic}-0,{topic}-1")
    assert int(start_ms) > WRITTEN_MS
    assert int(duration_ms) < int(start_ms)


def test_force_terminate_aborts_and_fences(run: Run, producer: Producer, make_topic: MakeTopic) -> None:
    topic = make_topic()
    producer.write(topic)
    producers = ("transactions", "describe-producers", "--topic", topic, "--partition", "0")
    assert run(*producers).lines == [
        "ProducerId ProducerEpoch LatestCoordinatorEpoch LastSequence LastTimestamp CurrentTransactionStartOffset",
        f"{producer.id} 0 -1 0 {WRITTEN_MS} 0",
    ]
    assert run("transactions", "forceTerminateTransaction", "--transactionalId", producer.name) == (0, "", "")
    _, epoch, *_, start_offset = run(*producers, "--broker-id", "1").lines[1].split()
    assert (epoch, start_offset) == ("1", "None")


def test_force_terminate_refuses_an_unknown_id(run: Run) -> None:
    found = run("transactions", "forceTerminateTransaction", "--transactionalId", "misspelt")
    assert (found.status, "'misspelt'" in found.err) == (1, True)
    assert "misspelt" not in run("transactions", "list").out


@pytest.mark.ci
def test_a_hanging_transaction_is_found_and_aborted(run: Run) -> None:
    """A transaction can hang only on a broker that does not verify its partitions with the coordinator."""
    settings = {"transaction.partition.verification.enable": "false", "transaction.state.log.num.partitions": "1"}
    with BrokerProcess(settings) as broker, Cluster(broker.bootstrap_servers, "tests") as cluster:

        def lines(command: str) -> list[str]:
            found = run(*command.split(), server=broker.bootstrap_servers)
            assert (found.status, found.err) == (0, "")
            return found.lines

        lines("topics --create --topic t --partitions 3")
        # The coordinator knows neither producer id 5000, nor the partitions that are written with version 11. So t-1 and t-2
        # hang.
        known, unknown = Producer(cluster, "known"), Producer(cluster, "unknown")
        unknown.id = 5000
        known.write("t", index=0)
        known.write("t", index=1, version=11)
        unknown.write("t", index=2, version=11)
        header, *hanging = lines("transactions find-hanging --broker-id 1")
        assert header == "Topic Partition ProducerId ProducerEpoch CoordinatorEpoch StartOffset LastTimestamp Duration(min)"
        expected = [f"t 1 {known.id} 0 -1 0 {WRITTEN_MS}", f"t 2 5000 0 -1 0 {WRITTEN_MS}"]
        assert [line.rpartition(" ")[0] for line in hanging] == expected
        assert int(hanging[0].split()[-1]) >= 20
        assert len(lines("transactions find-hanging --topic t --partition 2")) == 2
        assert lines("transactions find-hanging --topic t --max-transaction-timeout 10000") == [header]
        assert lines("transactions abort --topic t --partition 1 --start-offset 0") == []
        assert (
            lines("transactions abort --topic t --partition 2 --producer-id 5000 --producer-epoch 0 --coordinator-epoch -1") == []
        )
        assert lines("transactions find-hanging --topic t") == [header]


def test_the_console_consumer_reads_by_its_isolation_level(run: Run, producer: Producer, make_topic: MakeTopic) -> None:
    topic = make_topic()
    for value, commit in [(b"kept", True), (b"aborted", False), (b"last", True)]:
        producer.write(topic, value)
        producer.end(commit=commit)
    producer.write(topic, b"open")
    read = ("console-consumer", "--topic", topic, "--partition", "0", "--offset")
    committed = ("--isolation-level", "read_committed")
    assert run(*read, "earliest", "--max-messages", "4").lines == ["kept", "aborted", "last", "open"]
    assert run(*read, "earliest", "--max-messages", "2", *committed).lines == ["kept", "last"]
    # Each record is followed by a transaction marker, so offset 5 is the last marker, just before the open transaction.
    assert run(*read, "5", "--timeout-ms", "200", *committed).lines == []


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ("", "COMMAND"),
        ("describe", "--transactional-id"),
        ("describe --transactional-id nobody", "transactional id 'nobody': The transactionalId could not be found."),
        ("list --transactional-id-pattern (", "regular expression"),
        ("describe-producers --topic none --partition 0", "topic 'none' does not exist"),
        ("describe-producers --topic {topic} --partition 5", "has no partition 5"),
        ("describe-producers --topic {topic} --partition 0 --broker-id 9", "broker 9 is not available"),
        ("abort --topic {topic} --partition 0 --producer-id 1", "abort needs --start-offset, or all of"),
        ("abort --topic {topic} --partition 0 --start-offset 3", "no open transaction begins at offset 3"),
        ("abort --topic {topic} --partition 0 --producer-epoch 40000", "40000 is not between -32768 and 32767"),
        ("find-hanging", "needs --topic or --broker-id"),
        ("find-hanging --broker-id 1 --partition 0", "--partition needs --topic"),
    ],
)
def test_invalid_options_give_a_one_line_error(run: Run, make_topic: MakeTopic, arguments: str, words: str) -> None:
    found = run("transactions", *arguments.format(topic=make_topic()).split())
    assert (found.status, found.out, found.err.count("\n")) == (1, "", 1)
    assert words in found.err
