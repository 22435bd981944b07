"""Tests which delivery reports of confluent-kafka count as an acknowledgement."""

from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaError, KafkaException
from tinykraft_wire.client.delivery_reports import NO_OFFSET, delivery_error, produce_and_wait

TIMED_OUT = KafkaError(KafkaError._MSG_TIMED_OUT)


def report(offset):
    return Mock(offset=lambda: offset)


def producer_that_reports(*reports):
    def produce(topic, on_delivery, **record):
        for error, message in reports:
            on_delivery(error, message)

    return Mock(produce=produce)


@pytest.mark.parametrize("offset", [0, 7])
def test_a_report_with_an_offset_is_an_acknowledgement(offset):
    message = report(offset)
    assert delivery_error(None, message) is None
    assert produce_and_wait(producer_that_reports((None, message)), "orders", value=b"x") is message


@pytest.mark.parametrize(
    ("reports", "name"),
    [
        ([(None, report(None))], NO_OFFSET),
        ([(None, report(-1))], NO_OFFSET),
        ([(TIMED_OUT, report(7))], "_MSG_TIMED_OUT"),
        ([], "_TIMED_OUT"),
    ],
)
def test_anything_else_is_an_error(reports, name):
    with pytest.raises(KafkaException) as raised:
        produce_and_wait(producer_that_reports(*reports), "orders", value=b"x", timeout_seconds=1)
    assert raised.value.args[0].name() == name
