"""Integration test that a sign-up reaches the Kafka topic of users, with a real broker and the real worker."""

from pathlib import Path

import pytest
from board_events.topics import USER_TOPIC
from board_topics import create_topics, read_topic
from board_web.accounts.services import account_create
from service_suite import Database, ServiceProcess
from servicekit.outbox.models import OutboxEvent
from tinykraft.testing import BrokerProcess
from waiting import wait_until

pytestmark = pytest.mark.ci
MANAGE = Path(__file__).resolve().parents[2] / "manage.py"


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_sign_ups_are_published_to_the_user_topic(database: Database, tmp_path: Path) -> None:
    with BrokerProcess() as broker:
        create_topics(broker.bootstrap_servers)
        environment = {"KAFKA_BOOTSTRAP_SERVERS": broker.bootstrap_servers}
        with ServiceProcess(MANAGE, "worker", tmp_path / "worker.log", **environment) as worker:
            people = [account_create(name=name, password=None) for name in ("minji", "소나무")]
            wait_until(lambda: not OutboxEvent.objects.filter(sent_at__isnull=True).exists(), "the events to be sent")
            # There is no Valkey in this test, which the worker reports.
            assert worker.ready().json()["problems"].keys() == {"view counter"}
        taken = {record.key: record.event.data["name"] for record in read_topic(broker.bootstrap_servers, USER_TOPIC)}
    assert taken == {str(user.id): user.name for user in people}
