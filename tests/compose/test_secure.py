"""BOARD_SECURE under Docker Compose: a plain board is switched, and stays secured without the variable."""

import pytest

from .conftest import Project

WRITE = """
from confluent_kafka import Producer
from tinykraft_wire.client.client_file import ClientFile
producer = Producer({"bootstrap.servers": "broker-1:19092", **ClientFile.read("/secrets/client.properties").for_producer()})
producer.produce("article-topic", b"{}", on_delivery=lambda error, _: print(error and error.name()))
producer.flush(60)
"""


@pytest.mark.soak
@pytest.mark.timeout(1800)
def test_a_board_is_switched_and_stays_secured(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    board = project.addresses()
    article_id = board.post()["id"]
    with monkeypatch.context() as patch:
        patch.setenv("BOARD_SECURE", "on")
        project.run("up", "--wait")
        assert "NOAUTH" in project.inside("valkey", "valkey-cli", "PING")
    project.run("up", "--wait")
    assert "NOAUTH" in project.inside("valkey", "valkey-cli", "PING")
    assert project.inside("popular-worker", "python3", "-c", WRITE) == "TOPIC_AUTHORIZATION_FAILED"
    assert project.inside("popular-worker", "stat", "--format=%a", "/secrets/client.properties") == "600"
    board.comment(article_id)
    project.board("purge")
    assert project.board("verify").endswith("no difference\n")
