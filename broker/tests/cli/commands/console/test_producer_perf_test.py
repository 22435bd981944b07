"""Tests `tinykraft producer-perf-test` against a real broker, with the fixtures of `cli/conftest.py`."""

import re

import pytest
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.sender import Sender, SenderSettings
from tinykraft.cli.client.transaction import Transactions

from ...conftest import Fresh, MakeTopic, Result, Run


def send(run: Run, topic: str, arguments: str) -> Result:
    return run("producer-perf-test", "--topic", topic, *arguments.split())


def read(run: Run, topic: str, count: int, level: str = "read_committed") -> list[str]:
    where = ("--topic", topic, "--partition", "0", "--offset", "earliest", "--isolation-level", level)
    return run("console-consumer", *where, "--max-messages", str(count), "--timeout-ms", "10000").lines


def test_records_of_several_batches_are_all_counted(run: Run, make_topic: MakeTopic) -> None:
    topic = make_topic()
    done = send(run, topic, "--num-records 500 --record-size 100 --throughput -1 --command-property acks=1 linger.ms=1000")
    assert done.status == 0 and re.fullmatch(r"500 records sent, .* ms max latency, \d+ ms 50th, .* ms 99.9th.", done.lines[-1])
    assert run("get-offsets", "--topic", topic).lines == [f"{topic}:0:500"]
    assert re.fullmatch("[A-Z]{100}", read(run, topic, 1)[0])


def test_throughput_limits_the_rate_and_intervals_are_reported(run: Run, make_topic: MakeTopic) -> None:
    *intervals, total = send(run, make_topic(), "--num-records 5 --record-size 1 --throughput 50 --reporting-interval 1").lines
    assert float(total.split()[3]) <= 5 / 0.08  # The fifth record is due after 80 ms.
    assert intervals and all(line.endswith("ms max latency.") for line in intervals)


@pytest.mark.ci
def test_a_new_producer_aborts_the_open_transaction_and_commits_its_own(
    run: Run, make_topic: MakeTopic, cluster: Cluster, fresh: Fresh
) -> None:
    topic, worker = make_topic(), fresh("worker")
    dying = Sender(cluster, topic, SenderSettings(), pytest.fail, Transactions(cluster, worker, 60_000))
    dying.append(None, b"uncommitted")
    dying.flush()
    options = f"--transactional-id {worker} --transaction-duration-ms 1"
    assert send(run, topic, f"--num-records 3 --payload-monotonic --throughput 100 {options}").status == 0
    assert read(run, topic, 3) == ["0", "1", "2"]
    assert read(run, topic, 4, "read_uncommitted") == ["uncommitted", "0", "1", "2"]


@pytest.mark.ci
def test_undelivered_records_are_not_counted_and_abort_a_transaction(run: Run, make_topic: MakeTopic) -> None:
    topic, too_large = make_topic(1, "--config", "max.message.bytes=100"), "--num-records 1 --record-size 200 --throughput -1"
    done = send(run, topic, too_large)
    assert done.status == 1 and done.out.startswith("0 records sent") and "were not delivered" in done.err
    done = send(run, topic, f"{too_large} --transaction-duration-ms 1000")
    assert done.status == 1 and "the transaction was aborted" in done.err


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        ("--throughput 0 --record-size 1", "--throughput 0 is neither -1 nor"),
        ("--throughput nan --record-size 1", "--throughput nan is neither -1 nor"),
        ("--throughput 1 --record-size 9999999999", "is too large"),
        ("--throughput 1", "--record-size --payload-monotonic is required"),
        ("--throughput 1 --payload-file words", "--payload-file is not supported"),
        ("--throughput 1 --record-size 1 --transactional-id t --command-property acks=1", "transactions need acks=all"),
    ],
)
def test_bad_options_are_refused(run: Run, arguments: str, problem: str) -> None:
    done = send(run, "unused", f"--num-records 1 {arguments}")
    assert done.status == 1 and problem in done.err
