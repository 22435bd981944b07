"""Tests `tinykraft console-share-consumer` against a real broker, with the fixtures of `cli/conftest.py`."""

from collections.abc import Callable

import pytest

from ...conftest import Fresh, MakeTopic, Result, Run

Work = Callable[..., Result]


@pytest.fixture
def work(run: Run, make_topic: MakeTopic, fresh: Fresh) -> Work:
    """A function that consumes from a queue of the records 0, 1 and 2, with transaction markers between them."""
    topic, group = make_topic(), fresh("workers")
    earliest = ("--add-config", "share.auto.offset.reset=earliest")
    assert run("configs", "--alter", "--entity-type", "groups", "--entity-name", group, *earliest).status == 0
    three = "--num-records 3 --payload-monotonic --throughput 100 --transaction-duration-ms 1"
    assert run("producer-perf-test", "--topic", topic, *three.split()).status == 0
    named = ("--topic", topic, "--group", group, "--formatter-property", "print.delivery=true", "--timeout-ms", "20000")
    return lambda count, *more: run("console-share-consumer", *named, "--max-messages", str(count), *more)


@pytest.mark.full
def test_only_a_released_record_is_delivered_again(work: Work) -> None:
    assert work(1, "--release").lines == ["Delivery:1 0"]
    assert work(1, "--reject").lines == ["Delivery:2 0"]
    assert work(2) == (0, "Delivery:1\t1\nDelivery:1\t2\n", "Processed a total of 2 messages\n")
    assert work(1, "--timeout-ms", "500").lines == []


@pytest.mark.ci
def test_a_record_that_cannot_be_printed_is_not_accepted(work: Work) -> None:
    done = work(1, "--formatter-property", "value.deserializer=LongDeserializer")
    assert done.status == 1 and done.err.endswith("at offset 0: expected 8 bytes, got 1\n")
    assert "Delivery:2 0" in work(3).lines


def test_release_and_reject_exclude_each_other(run: Run) -> None:
    done = run("console-share-consumer", "--topic", "unused", "--release", "--reject")
    assert done.status == 1 and "not allowed with argument --release" in done.err
