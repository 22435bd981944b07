"""Tests that librdkafka's lines about the relay's producers go through `logging`, and never straight to stderr."""

import logging
from typing import Any

import pytest
from servicekit.outbox.sending import client_log
from servicekit.outbox.sending.pipelining import GAPLESS_SETTINGS
from servicekit.outbox.sending.relay import make_producer
from tinykraft.testing.ports import free_ports
from waiting import wait_until

pytestmark = pytest.mark.ci


@pytest.fixture(autouse=True)
def _broker_is_down(settings: Any) -> None:
    settings.KAFKA_BOOTSTRAP_SERVERS = f"127.0.0.1:{free_ports(1)[0]}"


@pytest.mark.parametrize("overrides", [None, GAPLESS_SETTINGS], ids=["ordinary", "pipelining"])
def test_a_failed_connection_is_logged_and_the_experimental_setting_is_not(overrides: Any, caplog: Any, capfd: Any) -> None:
    producer = make_producer(overrides)

    def has_logged_failure() -> bool:
        producer.poll(0.01)
        return any(record.name == client_log.log.name and "FAIL" in record.getMessage() for record in caplog.records)

    wait_until(has_logged_failure, "the failed connection")
    assert "gapless" not in caplog.text
    assert "|sample_service-relay#" not in capfd.readouterr().err  # This is how librdkafka's own lines name a client.


def test_debug_output_is_not_queued(settings: Any, capfd: Any) -> None:
    settings.KAFKA_OPTIONS = {"debug": "generic"}
    make_producer()
    assert "|INIT|sample_service-relay#" in capfd.readouterr().err


def test_a_projects_own_logger_stays() -> None:
    own = logging.getLogger("shop")
    assert client_log.with_logger({"logger": own}) == {"logger": own}
