"""From a sign-up to the topic, with a real broker and the real worker."""

from pathlib import Path

import pytest
from board_events.topics import USER_TOPIC
from board_topics import create_topics, read_topic
from board_web.accounts.services import account_create
from service_suite import Database, ServiceProcess
from servicekit.outbox.models import OutboxEvent
from tinykraft.testing import BrokerProcess
from waiting import wait_until

pytestmark = pytest.mark.full
MANAGE = Path(__file__).resolve().parents[2] / "manage.py"


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_people_reach_their_topic(database: Database, tmp_path: Path) -> None:
    with BrokerProcess() as broker:
        create_topics(broker.bootstrap_servers)
        environment = {"KAFKA_BOOTSTRAP_SERVERS": broker.bootstrap_servers}
        with ServiceProcess(MANAGE, "worker", tmp_path / "worker.log", **environment) as worker:
            people = [account_create(name=name, password=None) for name in ("minji", "소나무")]
            wait_until(lambda: not OutboxEvent.objects.filter(sent_at__isnull=True).exists(), "the events to be sent")
            # It has no Valkey here, and says so.
            assert worker.ready().json()["problems"].keys() == {"view counter"}
        taken = {one.key: one.event.data["name"] for one in read_topic(broker.bootstrap_servers, USER_TOPIC)}
    assert taken == {str(user.id): user.name for user in people}
