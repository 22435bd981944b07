"""The console's page of the Celery queues, on a real broker. The console is the part of the site that shows the Kafka cluster.

A queue has three topics: `<project>.queue.<name>`, `.delayed.` and `.dead.`.
"""

import json
import time
from collections.abc import Callable
from contextlib import closing
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from page_visitor import Visitor
from tinykraft_celery.admin import Queue
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import Unavailable
from tinykraft_celery.kafka.producer import Producer
from tinykraft_celery.options import Options
from tinykraft_celery.tasks.sender import Sender

PAGE = "/console/queues"
ARGUMENT = "s3cret-argument"


@pytest.fixture(scope="module")
def mail(broker: str) -> None:
    """A queue with two waiting tasks, one that is retried and three that are scheduled; and one of another project."""
    task, later = json.dumps({"body": ARGUMENT}).encode(), (datetime.now(UTC) + timedelta(days=1)).isoformat()
    with closing(Cluster(Options.parse(f"tinykraft://{broker}/shop"))) as cluster:
        Queue(cluster, "orders").create()
    with closing(Cluster(Options.parse(f"tinykraft://{broker}/board"))) as cluster:
        Queue(cluster, "mail").create()
        for headers in ({}, {}, {"eta": later, "retries": 1}, *[{"eta": later}] * 3):
            Sender(Producer(cluster)).send("mail", task, headers, 0)


@pytest.mark.full
def test_each_queue_has_its_counts_and_no_argument_is_shown(
    mail: None, log: Any, guest: Visitor, join: Callable[..., Any]
) -> None:
    page = guest.get(PAGE)
    # The columns are the waiting, held, retried, scheduled and dead tasks, and the workers.
    assert "board.queue.mail 2 0 1 3 0 –" in page.text and "shop" not in page.text
    # A worker reports that it holds one task, and one task is dead.
    log.write("board.delayed.mail", b"", "held:worker", held="1", due=str(int(time.time() + 86_400) * 1000))
    log.write("board.dead.mail", ARGUMENT.encode(), "one", reason=ARGUMENT)
    assert "board.queue.mail 1 1 1 3 1 –" in guest.get(PAGE).text
    staff = join("cheolsu", is_staff=True)
    for kind in ("queue", "delayed", "dead"):
        # Korean: "the contents of tasks are not shown"
        assert "태스크의 내용은 보여 주지 않습니다" in (records := staff.get(f"/console/topics/board.{kind}.mail/0")).text
        assert ARGUMENT not in records.html
    assert "board." not in staff.get("/console/dead-letters").text


def test_a_queue_that_cannot_be_counted_is_named(mail: None, log: Any, guest: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(queue: Queue) -> None:
        raise Unavailable("no leader")

    monkeypatch.setattr(Queue, "counts", fail)
    page = guest.get(PAGE)
    assert "board.queue.mail – –" in page.text and "셀 수 없는 큐" in page.text  # Korean: "queues that cannot be counted"
