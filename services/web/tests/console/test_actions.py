"""Tests of who may use the console's actions, and of the two that write to Kafka. The broker is real, the control port is not."""

from pathlib import Path
from typing import Any

import pytest
from board_lessons.actions import FILE_NAME, Status
from board_web.deployment import Control
from board_web.learn import control

from .conftest import Log

pytestmark = pytest.mark.full
ACTIONS, RESET, SEND = "/console/actions", "/console/actions/reset/my/group", "/console/actions/send/comment-topic"


@pytest.fixture(autouse=True)
def started(log: Log, settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, str]]:
    """Give the board actions, and return the list of those that the pages ask for."""
    settings.CONTROL = Control("", tmp_path / "token")
    settings.CONSOLE_IS_PUBLIC = True
    settings.KAFKA_BOOTSTRAP_SERVERS = log.bootstrap_servers
    (tmp_path / FILE_NAME).write_text(Status({"popular": "popular"}, []).encode())
    requests: list[tuple[str, str]] = []
    monkeypatch.setattr(control, "start_action", lambda kind, group: requests.append((kind, group)))
    monkeypatch.setattr(control, "latest", lambda: None)
    return requests


def test_a_member_acts_only_at_the_machine_and_not_as_staff(guest: Any, join: Any, started: list) -> None:
    member = join("minji")
    assert member.post(ACTIONS, start="stop:popular").status == 403
    member.client.defaults["HTTP_HOST"] = guest.client.defaults["HTTP_HOST"] = "localhost:8000"
    guest.post(ACTIONS, "/login", start="traffic:")
    assert member.post(ACTIONS, start="rebuild:popular").status == 403
    assert member.post(RESET, ACTIONS).status == member.post(SEND, ACTIONS, value="x").status == 403
    assert started == []
    assert member.post(f"{ACTIONS}?next=//example.org", start="stop:popular").location == ACTIONS
    assert started == [("stop", "popular")]


def test_a_request_without_the_csrf_token_does_nothing(join: Any, started: list) -> None:
    staff = join("minji", is_staff=True)
    for path in (ACTIONS, RESET, SEND):
        assert staff.client.post(path, {"start": "traffic:", "value": "x"}).status_code == 403
    assert staff.get(f"{ACTIONS}?start=traffic:").status == 200
    assert started == []


@pytest.mark.parametrize(("name", "value"), [("MODE", "club"), ("PUBLIC_URL", "http://testserver"), ("CONTROL", None)])
def test_other_boards_have_no_actions(join: Any, log: Log, settings: Any, name: str, value: object) -> None:
    log.commit("my/group", "user-topic", 0)
    staff = join("minji", is_staff=True)
    pages = ("/console", "/console/groups/my/group", "/console/topics/comment-topic")
    assert all(ACTIONS in staff.get(page).html for page in pages)
    setattr(settings, name, value)
    assert not any(ACTIONS in staff.get(page).html for page in pages)
    for path in (ACTIONS, RESET, SEND):
        assert staff.get(path).status == staff.post(path, "/settings", start="traffic:", value="x").status == 404


def test_a_reset_is_previewed_and_stays_within_the_log(join: Any, log: Log) -> None:
    end = log.write("user-topic", b"x") + 1
    log.commit("my/group", "user-topic", 0)
    staff = join("minji", is_staff=True, language="en")
    for query in ("to=offset", "to=offset&offset=-1", "to=latest&offset=1", "to=never"):
        assert staff.post(f"{RESET}?{query}", ACTIONS).status == 422
    beyond = f"{RESET}?to=offset&offset=999999"
    assert staff.post(beyond, to="latest", offset="").location == "?to=latest&offset=&changed"
    assert f"user-topic-0 0 {end} 0" in staff.get(beyond).text
    assert staff.post(beyond).location == "/console/groups/my/group"
    assert f"user-topic-0 {end} 0 {end}" in staff.get(RESET).text


def test_a_record_is_sent_but_not_to_an_internal_topic(join: Any, log: Log) -> None:
    offset = log.write("comment-topic", b"x") + 1
    staff = join("minji", is_staff=True)
    assert staff.post(SEND, value="x" * 20_001).status == 422
    assert staff.post(SEND, key="열쇠", value="<b>값").location == SEND
    assert f"comment-topic-0@{offset}" in staff.get(SEND).text
    records = staff.get(f"/console/topics/comment-topic/0?offset={offset}").html
    assert "열쇠" in records and "&lt;b&gt;값" in records
    for topic in ("__consumer_offsets", "read_view-jobs", "missing"):
        assert staff.post(f"/console/actions/send/{topic}", SEND, value="x").status == 404
