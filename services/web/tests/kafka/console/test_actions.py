"""Tests of who may use the console's actions, and of those that write to Kafka. The broker is real, the control port is not."""

from pathlib import Path
from typing import Any

import pytest
from board_lessons.actions import FILE_NAME, Status
from board_web.base.deployment import Control
from board_web.kafka.console import snapshots
from board_web.kafka.learn import control
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from django.http import HttpRequest
from waiting import wait_until

from .conftest import Log

pytestmark = pytest.mark.ci
ACTIONS, RESET, SEND = "/console/actions", "/console/actions/reset/my/group", "/console/actions/send/comment-topic"
DELETE = "/console/actions/delete/my/group"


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
    assert member.post(DELETE, ACTIONS).status == 403
    assert started == []
    assert member.post(f"{ACTIONS}?next=//example.org", start="stop:popular").location == ACTIONS
    assert started == [("stop", "popular")]


def test_a_request_without_the_csrf_token_does_nothing(join: Any, started: list) -> None:
    staff = join("minji", is_staff=True)
    for path in (ACTIONS, RESET, DELETE, SEND):
        assert staff.client.post(path, {"start": "traffic:", "value": "x"}).status_code == 403
    assert staff.get(f"{ACTIONS}?start=traffic:").status == 200
    assert started == []


@pytest.mark.full
@pytest.mark.parametrize(("name", "value"), [("MODE", "club"), ("PUBLIC_URL", "http://testserver"), ("CONTROL", None)])
def test_other_boards_have_no_actions(join: Any, log: Log, settings: Any, name: str, value: object) -> None:
    log.commit("my/group", "user-topic", 0)
    staff = join("minji", is_staff=True)
    pages = ("/console", "/console/groups/my/group", "/console/topics/comment-topic")
    assert all(ACTIONS in staff.get(page).html for page in pages)
    setattr(settings, name, value)
    assert not any(ACTIONS in staff.get(page).html for page in pages)
    for path in (ACTIONS, RESET, DELETE, SEND):
        assert staff.get(path).status == staff.post(path, "/settings", start="traffic:", value="x").status == 404


@pytest.mark.full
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


@pytest.fixture
def staff(join: Any) -> Any:
    return join("minji", is_staff=True, language="en")


@pytest.fixture(scope="module")
def orders(broker: str) -> None:
    """Write three records to each of two partitions, a minute apart from 2020-01-01T00:00Z on."""
    admin = AdminClient({"bootstrap.servers": broker})
    admin.create_topics([NewTopic("orders", 2, config={"retention.ms": "-1"})])["orders"].result(30)
    producer = Producer({"bootstrap.servers": broker})
    for number in range(6):
        producer.produce("orders", b"x", partition=number % 2, timestamp=1_577_836_800_000 + 60_000 * number)
    assert producer.flush(30) == 0


def offsets_of(name: str) -> dict[str, int] | None:
    group = snapshots.shown(HttpRequest()).cluster.groups.get(name)
    return group and {f"{position.topic}-{position.partition}": position.committed for position in group.positions}


@pytest.mark.full
def test_one_partition_or_topic_is_reset_also_to_a_time(staff: Any, log: Log, orders: None) -> None:
    log.commit("timed", "orders", 1)
    log.commit("timed", "user-topic", 7)
    reset = "/console/actions/reset/timed"
    for query, first, second in (
        ("scope=orders:1&to=latest", 1, 3),
        ("scope=orders&to=datetime&time=2020-01-01T09:03", 2, 1),  # In Seoul.
        ("scope=orders&to=datetime&time=2020-01-01T09:04:30", 3, 2),
        ("scope=orders:0&to=datetime&time=1970-01-01T08:59:59.999", 0, 2),
    ):
        staff.post(f"{reset}?{query}")
        assert offsets_of("timed") == {"orders-0": first, "orders-1": second, "user-topic-0": 7}, query
    for query in ("scope=orders:2", "to=datetime", "to=datetime&time=0001-01-01", "time=2020-01-01", "to=skip&scope=orders"):
        assert staff.post(f"{reset}?{query}", ACTIONS).status == 422, query


def test_a_group_whose_id_is_a_dot_segment_is_reset_and_deleted(staff: Any, log: Log, orders: None) -> None:
    log.commit("..", "orders", 1)
    reset, delete = "/console/actions/reset/~2e2e", "/console/actions/delete/~2e2e"
    page = staff.get("/console/groups/~2e2e").html
    assert reset in page and delete in page
    assert staff.post(f"{reset}?to=latest&scope=orders:0").location == "/console/groups/~2e2e"
    assert offsets_of("..") == {"orders-0": 3}
    staff.post(delete)
    assert offsets_of("..") is None


def test_a_skip_passes_the_previewed_record_and_no_other(staff: Any, log: Log) -> None:
    producer = Producer({"bootstrap.servers": log.bootstrap_servers, "transactional.id": "skipping"})
    producer.init_transactions(30)
    for end_transaction in (producer.abort_transaction, producer.commit_transaction, producer.commit_transaction):
        producer.begin_transaction()
        producer.produce("article-topic", b"x")
        producer.flush(30)
        end_transaction(30)
    log.commit("blocked", "article-topic", 0)
    skip = "/console/actions/reset/blocked?to=skip&scope=article-topic:0"
    preview = staff.get(skip).text
    assert "this record: article-topic-0, offset 2" in preview and "--topic article-topic:0 --to-offset 3" in preview
    assert staff.post(skip, skipped="2").location == "/console/groups/blocked"
    assert staff.post(skip, skipped="2").location.endswith("&changed")
    assert offsets_of("blocked") == {"article-topic-0": 3}
    staff.post(skip, skipped="4")
    assert "there is none to skip" in staff.post(skip, skipped="5").text
    assert offsets_of("blocked") == {"article-topic-0": 5}


@pytest.mark.full
def test_offsets_and_groups_are_deleted_unless_a_member_uses_them(staff: Any, log: Log, orders: None) -> None:
    log.commit("moved", "orders", 1)
    log.commit("moved", "user-topic", 0)
    delete = "/console/actions/delete/moved"
    options = {"group.id": "moved", "group.protocol": "consumer", "enable.auto.commit": False}
    with Consumer({"bootstrap.servers": log.bootstrap_servers, **options}) as consumer:
        consumer.subscribe(["user-topic"])
        wait_until(lambda: consumer.poll(0.05) or consumer.assignment(), "the member")
        assert staff.post(delete).status == 422
        assert "subscribes to it" in staff.post(f"{delete}?topic=user-topic").text
        assert "orders-0 1 2 Delete these offsets" in staff.get(f"{delete}?topic=orders").text
        assert staff.post(f"{delete}?topic=orders").location == "/console/groups/moved"
    assert staff.post(f"{delete}?topic=orders", ACTIONS).status == 422
    assert staff.post(f"{delete}?topic=user-topic", topic="").location == "?topic=&changed"
    assert offsets_of("moved") == {"user-topic-0": 0}
    assert staff.post(delete).location == "/console/groups"
    assert offsets_of("moved") is None


@pytest.mark.full
def test_what_a_worker_of_the_board_would_undo_is_refused(staff: Any, log: Log, orders: None) -> None:
    log.commit("popular", "orders", 0)
    log.commit("read_view-jobs", "read_view-jobs", 0)
    for path, reason in (
        ("reset/popular?to=skip&scope=orders:0", "would still read the record"),
        ("delete/popular", "would create the group again"),
        ("delete/popular?topic=orders", "Start the worker first"),
        ("delete/read_view-jobs", "background tasks"),
    ):
        page = staff.post(f"{ACTIONS}/{path}", skipped="0")
        assert page.status == 422 and reason in page.text, path
    assert offsets_of("popular") == {"orders-0": 0}
