"""End-to-end test of the periodic jobs: Celery tasks, queued in a Kafka topic, repair projections that were corrupted.

The services read-view and popular keep projections (read models) in Valkey. A periodic job compares them with the service that
owns the data (the origin), and `./board jobs` queues that job now. The test runs the whole application on tinykraft (`own_board`)
and on Apache Kafka.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest
from board_cli.running.clients import queues
from board_cli.services import SERVICES
from confluent_kafka.admin import AdminClient
from expected_outages import expect_repairs
from redis import Redis
from repeats import soak_after
from running_board import EmbeddedBoard
from waiting import wait_until

README = Path(__file__).resolve().parents[2] / "services/read-view/README.md"
# It sets a like count to 99.
CORRUPTING_COMMAND = re.compile(r"python -c '(import json, redis.*?)' ID$", re.DOTALL | re.MULTILINE)
# The first test that asks for a board also starts it, and Apache Kafka.
pytestmark = pytest.mark.timeout(300)


@pytest.mark.parametrize("kind", soak_after(1, ["own_board", "apache_kafka_board"]))
def test_corrupted_like_count_is_repaired_by_the_next_comparison_job(kind: str, request: pytest.FixtureRequest) -> None:
    expect_repairs()
    board: EmbeddedBoard = request.getfixturevalue(kind)
    article_id = board.post("거짓 좋아요")["id"]  # "False likes"
    for user in range(20):
        board.like(article_id, user + 2)  # Number 1 is the author, whose like earns no points.

    def like_counts() -> tuple[int, int | None]:
        """As read-view and popular show them."""
        popular = {item["article_id"]: item["like_count"] for item in board.made("popular", "GET", "popular")["items"]}
        return int(board.made("read-view", "GET", f"articles/{article_id}")["like_count"]), popular.get(article_id)

    wait_until(lambda: like_counts() == (20, 20), "the likes in both projections")
    with Redis(host="127.0.0.1", port=board.layout.port_numbers.valkey_port, decode_responses=True) as valkey:
        corrupt_as_documented(board, article_id)
        # "popular:live" names the projection's current copy.
        key = f"popular:{valkey.get('popular:live')}:document:article:{article_id}"
        set_likes(valkey, key, 99)
        assert like_counts() == (99, 99)
        board.must("jobs")
        wait_until(lambda: like_counts() == (20, 20), "the counts of the origin")
        # Celery keeps nothing in Valkey: every key belongs to a service or to the outbox.
        owners = {"changed", "servicekit", *(service.package for service in SERVICES.values())}
        assert {key.split(":")[0] for key in valkey.keys("*")} <= owners
    status = board.must("status")
    assert "read-view and its origins: compared " in status
    assert "popular and its origins: compared " in status
    assert "without share groups" not in status  # The queues use Kafka share groups, not the fallback.
    topics = AdminClient({"bootstrap.servers": board.bootstrap_servers}).list_topics(timeout=30).topics
    # Each queue's topic has the Celery transport's full name, which is also its group's, and not the bare queue name.
    for queue in [service.jobs_topic for service in SERVICES.values() if service.has_queue]:
        assert queues.group(queue) in topics and queue not in topics


def corrupt_as_documented(board: EmbeddedBoard, article_id: str) -> None:
    """Corrupt read-view's projection with the command that its README shows, on this board's port."""
    (line,) = CORRUPTING_COMMAND.findall(README.read_text())
    assert "port=8006" in line
    subprocess.run(
        [sys.executable, "-c", line.replace("8006", str(board.layout.port_numbers.valkey_port)), article_id], check=True
    )


def set_likes(valkey: Redis, key: str, count: int) -> None:
    """Change the likes of a document behind the back of its service."""
    document = json.loads(str(valkey.get(key)))
    document["current"]["totals"]["likes"]["count"] = count
    valkey.set(key, json.dumps(document))
