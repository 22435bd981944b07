"""Tests of the web and worker processes as real subprocesses, started by manage.py.

`owners` fakes the article and comment services, which read-view asks for articles that it lacks.
"""

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import requests
from event_histories import History
from fake_owners import FakeOwners
from service_suite import ServiceProcess
from waiting import wait_until

pytestmark = pytest.mark.ci
MANAGE = Path(__file__).resolve().parents[1] / "manage.py"
CLOSED_PORT_URL = "http://127.0.0.1:1"


@pytest.mark.full
def test_article_is_served_from_events_while_the_article_and_comment_services_are_down(
    bootstrap_servers: str, publish, valkey_server, tmp_path
) -> None:
    history = History("200", board_id="9")
    environment = {
        "KAFKA_BOOTSTRAP_SERVERS": bootstrap_servers,
        "VALKEY_URL": valkey_server.url,
        "ARTICLE_URL": CLOSED_PORT_URL,
        "COMMENT_URL": CLOSED_PORT_URL,
    }
    with (
        ServiceProcess(MANAGE, "worker", tmp_path / "worker", **environment) as worker,
        ServiceProcess(MANAGE, "web", tmp_path / "web", **environment) as web,
    ):
        wait_until(lambda: worker.ready().ok, "the worker ready")
        assert web.ready().ok
        publish(history.create(), history.comment(), history.like())

        def shown() -> bool:
            response = requests.get(f"{web.url}/v1/articles/200", timeout=30)
            found = response.json()
            return response.ok and (found["like_count"], found["comment_count"]) == (1, 1)

        wait_until(shown, "the article with its counts")
        response = requests.get(f"{web.url}/v1/articles?board_id=9", timeout=30)
        assert response.headers["X-Source"] == "projection"
        assert [item["id"] for item in response.json()["items"]] == ["200"]


def test_projected_article_is_served_while_other_requests_wait_for_a_hanging_service(
    feed, owners: FakeOwners, valkey_server, tmp_path
) -> None:
    """Fifty requests want a missing article. If each held a thread until its timeout, the last would wait twelve seconds."""
    feed.deliver(History("200").create())
    gate = threading.Event()
    owners.before = lambda path: gate.wait(60)  # Every request to the fake hangs.
    environment = {"VALKEY_URL": valkey_server.url, "ARTICLE_URL": owners.url, "COMMENT_URL": owners.url}
    with ServiceProcess(MANAGE, "web", tmp_path / "web", **environment) as web, ThreadPoolExecutor(50) as pool:
        lost = [pool.submit(requests.get, f"{web.url}/v1/articles/{number}", timeout=60) for number in range(300, 350)]
        wait_until(lambda: owners.requests, "a request to the article service")
        assert requests.get(f"{web.url}/v1/articles/200", timeout=6).status_code == 200
        assert {future.result().status_code for future in lost} == {503}
        gate.set()
