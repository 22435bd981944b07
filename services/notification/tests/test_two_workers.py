"""Two real worker processes share the Kafka partitions on PostgreSQL, without duplicates or deadlocks.

The fixture `board` builds events, with the writer's id as the first argument. With `is_held` it only collects them in
`board.log`, from which the test sends them to a real broker. An expected notification is (recipient id, cause).
`ConsumedPosition` has the next offset of each partition.
"""

from pathlib import Path
from typing import Any

import pytest
from board_events.catalog import CATALOG
from board_topics import create_topics
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient
from notification.models import Broadcast, Notification
from service_suite import ServiceProcess
from servicekit.envelope import CONTENT_TYPE, encode
from servicekit.inbox.models import ConsumedPosition
from tinykraft.testing import BrokerProcess
from waiting import wait_until

MANAGE = Path(__file__).resolve().parents[1] / "manage.py"
POSTS = 200


@pytest.mark.soak
@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_two_workers_create_each_notification_exactly_once(
    board: Any, settings: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    board.is_held, expected = True, []
    for member in range(100, 100 + POSTS):
        board.join(member, f"member{member}")
        post = board.post(1, f"@member{member}")
        reply = board.comment(3, post, parent=(comment := board.comment(2, post)))
        expected += [(member, f"article:{post}"), (1, f"comment:{comment}"), (1, f"comment:{reply}"), (2, f"comment:{reply}")]
        last = board.comment(1, post)  # The workers' fan-outs bring this one to the thread's writers.
        expected += [(2, f"comment:{last}"), (3, f"comment:{last}")]
    logs = [tmp_path / "first.log", tmp_path / "second.log"]
    with BrokerProcess() as broker:
        create_topics(broker.bootstrap_servers)
        monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", broker.bootstrap_servers)
        monkeypatch.setenv("VALKEY_URL", settings.VALKEY_URL)
        admin, producer = (client({"bootstrap.servers": broker.bootstrap_servers}) for client in (AdminClient, Producer))

        def both_have_partitions() -> bool:
            group = admin.describe_consumer_groups(["notification"])["notification"].result()
            return sum(bool(consumer.assignment.topic_partitions) for consumer in group.members) == 2

        with ServiceProcess(MANAGE, "worker", logs[0]), ServiceProcess(MANAGE, "worker", logs[1]):
            wait_until(both_have_partitions, "both workers to have partitions")
            for event in board.log:
                producer.produce(CATALOG[event.type].topic, encode(event), event.subject, headers={"content-type": CONTENT_TYPE})
                assert producer.flush(60) == 0
            wait_until(
                lambda: sum(position.next for position in ConsumedPosition.objects.all()) == len(board.log), "the end of the log"
            )
            wait_until(lambda: not Broadcast.objects.exists(), "the end of the fan-out")
    assert sorted(Notification.objects.values_list("recipient_id", "cause")) == sorted(expected)
    assert not [path for path in logs if "deadlock" in path.read_text() or "has failed" in path.read_text()]
