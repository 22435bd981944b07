"""Tests the defaults and the validation of the Django settings that the outbox and the inbox read.

The outbox sends a service's stored events to Kafka with a loop called the relay, and the inbox consumes events into its database.
The suite's settings are in the package `sample_service`. NOBODY is an address at which nothing listens.
"""

import threading
import time
from collections.abc import Callable
from typing import Any
from unittest.mock import Mock

import pytest
from confluent_kafka import KafkaException
from django.core.exceptions import ImproperlyConfigured
from service_suite import NOBODY
from servicekit.config.project import (
    bootstrap_servers,
    consumer_stall_seconds,
    inbox_retry_delays,
    inbox_retry_later_seconds,
    service_name,
)
from servicekit.consuming.dead_letters import DeadLetters
from servicekit.consuming.log_ends import reader
from servicekit.consuming.runner import GroupConsumer
from servicekit.outbox import waking
from servicekit.outbox.sending.relay import make_producer


def test_service_name_defaults_to_the_package_of_the_settings(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    settings.SERVICE = "shop"
    assert service_name() == "shop"
    del settings.SERVICE
    assert service_name() == "sample_service"
    monkeypatch.delenv("DJANGO_SETTINGS_MODULE")
    with pytest.raises(ImproperlyConfigured, match="SERVICE is missing: a name"):
        service_name()


def test_missing_bootstrap_servers_setting_is_reported(settings: Any) -> None:
    del settings.KAFKA_BOOTSTRAP_SERVERS
    with pytest.raises(ImproperlyConfigured, match="KAFKA_BOOTSTRAP_SERVERS is missing: host:port"):
        bootstrap_servers()


@pytest.mark.parametrize("given", ["a:1,b:2", ["a:1", "b:2"], ("a:1", "b:2")])
def test_kafkas_addresses_may_be_a_list(settings: Any, given: Any) -> None:
    settings.KAFKA_BOOTSTRAP_SERVERS = given
    assert bootstrap_servers() == "a:1,b:2"


@pytest.mark.parametrize(
    ("name", "read", "wrong"),
    [
        ("KAFKA_BOOTSTRAP_SERVERS", bootstrap_servers, [9092, ("a", 9092), [["a:1"]], b"a:1", []]),
        ("INBOX_RETRY_DELAYS", inbox_retry_delays, [60, "1,2", [-1], ["1"], [float("nan")], [10**9], None]),
        ("INBOX_RETRY_LATER_SECONDS", inbox_retry_later_seconds, ["60", float("inf"), True]),
        ("CONSUMER_STALL_SECONDS", consumer_stall_seconds, [0, None]),
    ],
)
def test_a_wrong_setting_is_refused_by_its_name(settings: Any, name: str, read: Callable[[], Any], wrong: list[Any]) -> None:
    for value in wrong:
        setattr(settings, name, value)
        with pytest.raises(ImproperlyConfigured, match=name):
            read()


def test_by_default_the_inbox_retries_for_about_a_minute() -> None:
    assert inbox_retry_delays() == (1, 2, 4, 8, 16, 32)


def test_kafka_options_reach_every_kafka_client(settings: Any) -> None:
    """An option that librdkafka rejects proves that it was passed on."""
    member = GroupConsumer(NOBODY, "group", ["orders"], Mock(spec=["store"], store=Mock(spec=["adopt"])))
    settings.KAFKA_OPTIONS = {"no.such.option": "1"}
    clients: list[Callable[[], object]] = [
        make_producer,
        lambda: DeadLetters(NOBODY, "group"),
        lambda: reader(NOBODY, "a test"),
        lambda: member.consume(threading.Event()),
    ]
    for make in clients:
        with pytest.raises(KafkaException, match=r"no\.such\.option"):
            make()


def test_without_valkey_url_the_relay_only_sleeps(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    del settings.VALKEY_URL
    monkeypatch.delattr(waking, "client_for")  # Any attempt to create a Valkey client would now fail.
    waking.wake_relay()
    waited: list[float] = []
    monkeypatch.setattr(time, "sleep", waited.append)
    waking.WakeupListener().wait(0.5)
    assert waited == [0.5]
