"""Tests of the notification pages while their service is down. tests/e2e/test_notifications.py uses the real service.

`services` fakes the other services, except for the notification service. A `ChangedBlocks` row names a member whose list of
blocked people that service has yet to get; `blocks.send_all()` sends these lists, and returns whether it succeeded.
"""

import json
from collections.abc import Callable
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts.models import User
from board_web.forum.notifications import blocks, service
from board_web.forum.notifications.models import ChangedBlocks
from django.conf import settings
from export_fields import assert_described
from page_visitor import Visitor

Join = Callable[..., Visitor]


@pytest.mark.ci
@pytest.mark.parametrize("path", ["/notifications", "/notifications/7", "/notifications/muted", "/a/7/notifications"])
def test_page_is_503_with_an_explanation_and_requires_login(join: Join, guest: Visitor, path: str) -> None:
    page = join("minji", language="en").get(path)
    assert page.status == 503 and "New ones are waiting, and none are lost." in page.text
    assert guest.get(path).location.startswith("/login?next=")


@pytest.mark.ci
@pytest.mark.parametrize(
    ("kind", "headline", "is_of_staff"), [("decision", "Staff: ", True), ("thanks", "thanks", False), ("100%", "100%", False)]
)
def test_only_a_decision_is_shown_as_one(
    join: Join, monkeypatch: pytest.MonkeyPatch, kind: str, headline: str, is_of_staff: bool
) -> None:
    item = {"id": "1", "kind": kind, "count": 1, "action": "hide", "article_id": "5", "comment_id": None, "actor_id": None}
    item |= {"created_at": "2026-03-01T09:00:00.000Z", "seen": True, "read": True}
    monkeypatch.setattr(service, "entries", lambda user, **_: {"items": [item], "unseen": 0})
    html = join("minji", language="en").get("/notifications").html
    assert f"<b>{headline}" in html and ("symbol icon-shield" in html) == is_of_staff


def test_a_block_takes_effect_at_once_and_the_service_is_told_later(join: Join, monkeypatch: pytest.MonkeyPatch) -> None:
    minji, jun, _ = join("minji"), join("jun"), join("olga")
    for name, blocked in (("jun", "1"), ("olga", "1"), ("olga", "0")):
        assert minji.post(f"/u/{name}/block", f"/u/{name}", blocked=blocked).status == 303
    assert "jun" in minji.get("/settings/blocks").text
    assert not blocks.send_all() and ChangedBlocks.objects.count() == 1
    sent: list[Any] = []
    monkeypatch.setattr(service, "blocks_set", lambda user, ids: sent.append((str(user.id), ids)))
    assert blocks.send_all() and blocks.send_all()
    assert sent == [(minji.id, [jun.id])]


def test_a_list_that_may_have_overwritten_a_newer_one_is_sent_again(join: Join, monkeypatch: pytest.MonkeyPatch) -> None:
    minji, jun = join("minji"), join("jun")
    arrived: list[list[str]] = []

    def arrive_after_a_newer_list(user: User, ids: list[str]) -> None:
        monkeypatch.setattr(service, "blocks_set", lambda user, ids: arrived.append(ids))
        minji.post("/u/jun/block", "/u/jun", blocked="1")
        arrived.append(ids)

    monkeypatch.setattr(service, "blocks_set", arrive_after_a_newer_list)
    blocks.send(User.objects.get(id=minji.id))
    assert blocks.send_all() and arrived == [[jun.id], [], [jun.id]]


def test_data_download_has_the_visits_and_names_what_is_missing(join: Join, services: BoardServices) -> None:
    minji, post = join("minji"), services.article()["id"]
    minji.get(f"/a/{post}")
    answer = minji.client.post("/settings/data", {"csrfmiddlewaretoken": minji.client.cookies[settings.CSRF_COOKIE_NAME].value})
    found = json.loads(b"".join(answer.streaming_content))
    assert_described(found)
    assert [visit["article_id"] for visit in found["visits"]] == [post]
    assert "notifications" in found["missing"][0]["what"] and "notifications" not in found
