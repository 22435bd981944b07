"""Tests the client properties file BOARD_KAFKA_CONFIG on a secured broker: logins, missing ACLs and unsafe settings.

`BrokerThread` runs a real broker in this process, with the given users and their ACLs. `KafkaAccess` is the readiness check that
logs in and looks for missing ACLs. Share groups (KIP-932) are Kafka's queues, which carry the Celery tasks.
"""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from django.core.exceptions import ImproperlyConfigured
from servicekit.config.project import bootstrap_servers
from servicekit.consuming.log_ends import log_ranges, reader
from servicekit.consuming.topics import Topics
from servicekit.outbox.sending.relay import make_producer
from servicekit.tasks import queues
from servicekit.worker.kafka_access import KafkaAccess
from servicekit.worker.processes import access_to
from tinykraft.testing import BrokerThread, Security
from tinykraft_wire.client.properties import render_properties
from tinykraft_wire.client.security import for_librdkafka, read_properties
from waiting import wait_until

RIGHTS = ["create, write, read topic orders", "describe topic parcels", "read group shop", "describe group board-reader"]
# Only the user with the documented ACLs may also configure the share group, which setting up the task queue needs.
QUEUE_USERS = {
    "broad": ["create, write, read topic board.*", "read group board.*"],
    "documented": ["create, write, read topic board.*", "read, describe-configs, alter-configs group board.*"],
}


@pytest.fixture(scope="module")
def broker() -> Iterator[BrokerThread]:
    with BrokerThread(security=Security("SASL_SSL", "SCRAM-SHA-512", users={"shop": RIGHTS, **QUEUE_USERS})) as broker:
        yield broker


def configure(settings: Any, broker: BrokerThread, path: Path, more: dict[str, str], user: str = "shop") -> None:
    """Write a properties file with this user's login and the settings `more`, and make the service use it."""
    login = for_librdkafka(read_properties(broker.client(user).properties_file))
    path.write_text(render_properties({"bootstrap.servers": broker.bootstrap_servers, **login, **more}))
    settings.BOARD_KAFKA_CONFIG, settings.KAFKA_BOOTSTRAP_SERVERS, settings.OUTBOX_CREATES_TOPICS = path, "", True


def problem(*subscriptions: tuple[str, list[str]]) -> str | None:
    """Run the access check for these (group, topics) pairs, and return its problem, or None."""
    access = access_to(subscriptions)
    assert isinstance(access, KafkaAccess) and access.problem() == "it has not logged in yet"
    access.check()
    return access.problem()


@pytest.mark.full
def test_the_clients_log_in_and_missing_rights_are_named(settings: Any, broker: BrokerThread, tmp_path: Path) -> None:
    configure(settings, broker, tmp_path / "client.properties", {})
    producer = make_producer()
    producer.produce("orders", b"one", partition=0)
    assert producer.flush(60) == 0
    with closing(reader(bootstrap_servers(), "test")) as consumer:
        assert log_ranges(consumer, ["orders"], 60)["orders", 0] == range(1)
    assert Topics(bootstrap_servers(), "test").describe(["orders"]).keys() == {"orders"}
    assert problem(("shop", ["orders"])) is None
    reported = problem(("other", ["orders", "invoices"])) or ""
    assert reported.endswith("READ on the topic invoices, READ on the group other")


def test_failed_login_is_reported_without_the_password(settings: Any, broker: BrokerThread, tmp_path: Path) -> None:
    configure(settings, broker, tmp_path / "client.properties", {"sasl.password": "s3cret"})
    reported = problem() or ""
    assert reported.startswith(f"cannot log in at {broker.bootstrap_servers}") and "s3cret" not in reported


def test_a_setting_that_loses_events_is_refused(settings: Any, broker: BrokerThread, tmp_path: Path) -> None:
    configure(settings, broker, tmp_path / "client.properties", {"acks": "0"})
    with pytest.raises(ImproperlyConfigured, match=r"BOARD_KAFKA_CONFIG: .*acks=0 is not allowed"):
        make_producer()


@pytest.mark.ci
@pytest.mark.parametrize(("user", "has_them"), [("shop", False), ("broad", False), ("documented", True)])
def test_share_groups_are_used_only_if_the_user_may_set_up_the_queue(
    settings: Any, broker: BrokerThread, tmp_path: Path, user: str, has_them: bool
) -> None:
    configure(settings, broker, tmp_path / "client.properties", {}, user)
    wait_until(lambda: queues.has_share_groups() is not None, "an answer")
    assert queues.has_share_groups() is has_them
