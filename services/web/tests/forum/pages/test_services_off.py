"""Tests web on a board whose search and notification services are turned off. The fakes of both would still answer."""

import asyncio
from collections.abc import Callable, Iterator
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from board_services import BoardServices
from board_web.accounts import keys
from board_web.accounts.models import User
from board_web.base import deployment
from board_web.forum.notifications.models import ChangedBlocks
from board_web.forum.notifications.staff import make_staff_sync
from board_web.kafka.console.sampler import Sampler
from board_web.shared.clients.http import TOKEN_LIFETIME
from django.test import Client
from page_visitor import Visitor
from peers.valkey import ValkeyServer
from tinykraft_cluster.values import Cluster, Group

Join = Callable[..., Visitor]


@pytest.fixture(autouse=True)
def _turn_off(services: BoardServices, settings: Any, caplog: pytest.LogCaptureFixture) -> Iterator[None]:
    settings.SERVICES_OFF = ("search", "notification")
    settings.NOTIFICATION_URL = f"{services.url}/notification"
    yield
    assert [path for service, _, path in services.asked if service in settings.SERVICES_OFF] == []
    assert [record.message for record in caplog.get_records("call") if record.name.startswith("board_web")] == []


def app_of(member: Visitor) -> Client:
    token = keys.recent_token_for(User.objects.get(id=member.id), TOKEN_LIFETIME)
    return Client(headers={"Authorization": f"Bearer {token}"})


@pytest.mark.parametrize(
    ("language", "search", "notifications"),
    [("en", "Search is off", "Notifications are off"), ("ko", "검색이 꺼져", "알림이 꺼져")],
)
def test_pages_say_what_is_off(join: Join, language: str, search: str, notifications: str) -> None:
    member = join("minji", language=language)
    assert search in member.get("/search?q=word").text
    for path in ("/notifications", "/notifications/following", "/a/1/notifications", "/settings/mail"):
        page = member.get(path)
        assert page.status == 200 and notifications in page.text, path
    assert member.post("/a/1/follow").status == 403


def test_the_api_refuses_a_search_without_inviting_a_retry(guest: Visitor) -> None:
    refusal = guest.get("/v1/lists/search?q=word").response
    assert (refusal.status_code, refusal.json()["code"]) == (403, "service_off") and "Retry-After" not in refusal
    assert guest.get("/v1/site").response.json()["services_off"] == ["search", "notification"]


def test_a_thread_can_be_marked_as_read(join: Join, services: BoardServices) -> None:
    app, post = app_of(join("minji")), services.article()
    assert app.put(f"/v1/threads/{post['id']}/read", {}, "application/json").json() == {"unseen": 0, "unread": 0, "up_to": None}


def test_a_block_waits_for_the_notification_service(join: Join) -> None:
    minji, pest = join("minji"), join("pest")
    assert app_of(minji).put(f"/v1/blocks/{pest.id}").status_code == 204
    assert ChangedBlocks.objects.filter(user_id=minji.id).exists()


def test_the_list_of_staff_is_not_sent() -> None:
    assert make_staff_sync().is_standby()


def test_the_console_leaves_their_groups_out(server: ValkeyServer, settings: Any) -> None:
    settings.VALKEY_URL = server.url
    groups = {name: Group(name, "Empty", coordinator=1) for name in ("popular", "search", "notification")}
    watch = Mock(snapshot=AsyncMock(return_value=Cluster(groups=groups, groups_complete=True)))
    assert list(asyncio.run(Sampler()._take_snapshot(watch)).cluster.groups) == ["popular"]


def test_a_wrong_value_is_refused(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv(deployment.EXTRAS_VARIABLE, "2")
    with pytest.raises(SystemExit):
        deployment.services_off()
    assert "BOARD_EXTRAS='2' is not allowed" in capsys.readouterr().err
