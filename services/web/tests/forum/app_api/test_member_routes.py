"""Tests the REST routes for members, blocks, reports and saved posts, with fakes of the other services."""

from collections.abc import Callable
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts.models import Profile, User
from board_web.forum.moderation import blocks, reports
from board_web.forum.moderation.models import Report
from board_web.forum.notifications import service
from board_web.forum.saved import posts
from django.test import Client
from page_visitor import Visitor
from service_suite import client_of

Join = Callable[..., Visitor]
JSON = "application/json"


def app_of(member: Visitor) -> Client:
    return client_of(int(member.id))


def names(response: Any) -> list[str]:
    return [item["name"] for item in response.json()["items"]]


def test_a_cookie_is_no_credential(join: Join) -> None:
    browser = join("minji").client
    for route in ("GET blocks", "PUT blocks", "PUT blocks/7", "POST reports", "GET saved", "PUT saved/7", "PUT threads/7/read"):
        method, path = route.split()
        assert browser.generic(method, f"/v1/{path}").status_code == 401


def test_only_staff_see_waiting_accounts_and_suspended_profiles(join: Join) -> None:
    staff = app_of(join("minji", is_staff=True))
    waiting = join("jun")
    suspended = join("pest")
    Profile.objects.create(user_id=suspended.id, about="spam")
    User.objects.filter(id=waiting.id).update(is_waiting=True)
    User.objects.filter(id=suspended.id).update(suspended_reason="spam")
    path = f"/v1/members?ids={suspended.id},5,{waiting.id},{suspended.id}"
    assert (names(Client().get(path)), names(staff.get(path))) == (["pest"], ["pest", "jun"])
    assert [client.get(f"/v1/members/{suspended.id}").json()["about"] for client in (Client(), staff)] == ["", "spam"]
    assert Client().get(f"/v1/members/{waiting.id}").status_code == 404
    assert app_of(join("olga")).put(f"/v1/blocks/{waiting.id}").status_code == 404
    assert Client().get("/v1/members", {"ids": ",".join(["5"] * 101)}).status_code == 400
    assert Client().get("/v1/members?ids=5&ids=6").status_code == 400


def test_pages_and_programs_share_one_list_of_blocks(join: Join, monkeypatch: pytest.MonkeyPatch) -> None:
    minji, jun, pest = join("minji"), join("jun"), join("pest")
    app = app_of(minji)
    assert app.put("/v1/blocks", {"user_ids": [pest.id, minji.id, "5"]}, JSON).status_code == 204
    minji.post("/u/jun/block", form_at="/u/jun")
    assert names(app.get("/v1/blocks")) == ["jun", "pest"]
    assert app.get(f"/v1/members/{pest.id}").json()["is_blocked"]
    assert app.delete(f"/v1/blocks/{pest.id}").status_code == 204
    assert "pest" not in minji.get("/settings/blocks").text
    monkeypatch.setattr(blocks, "BLOCKS_MAX", 1)
    assert [app.put(f"/v1/blocks/{person.id}").status_code for person in (jun, pest, minji)] == [204, 409, 404]
    app.put("/v1/blocks", {"user_ids": []}, JSON)
    assert names(app.get("/v1/blocks")) == []


def test_uncollected_blocks_are_applied_before_a_later_change(join: Join, monkeypatch: pytest.MonkeyPatch) -> None:
    minji, jun, pest = join("minji"), join("jun"), join("pest")
    changes = [
        {"id": "1", "member_id": minji.id, "blocked_id": user_id, "is_blocked": True} for user_id in (jun.id, pest.id, "5")
    ]
    monkeypatch.setattr(service, "ask_as_service", lambda *arguments: {"items": changes})
    app_of(minji).delete(f"/v1/blocks/{jun.id}")
    assert names(app_of(minji).get("/v1/blocks")) == ["pest"]


def test_a_report_follows_the_rules_of_the_page(join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reports, "PER_WINDOW", 1)
    minji = join("minji")
    post = services.article()
    comment = services.comment(post["id"], content="Buy now")

    def report(text: dict[str, Any], kind: str = "article", reason: str = "spam") -> int:
        body = {"kind": kind, "subject_id": text["id"], "reason": reason}
        return app_of(minji).post("/v1/reports", body, JSON).status_code

    assert report(services.article(writer_id=minji.id)) == 403
    assert report(services.article(hidden_reason="spam")) == 403
    assert report(post, reason="other") == 403
    assert [report(comment, "comment"), report(comment, "comment"), report(post)] == [204, 204, 429]
    assert Report.objects.get().text.content == "Buy now"


def test_saved_posts_are_those_of_the_page(join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(posts, "SAVED_MAX", 2)
    minji, pest = join("minji"), join("pest")
    app = app_of(minji)
    ids = [services.article(title="Keep me", writer_id=writer.id)["id"] for writer in (minji, pest, pest)]
    assert [app.put(f"/v1/saved/{post_id}").status_code for post_id in (*ids, ids[0], "5")] == [204, 204, 409, 204, 404]
    assert app.get(f"/v1/threads/{ids[0]}").json()["article"]["is_saved"]
    app.put(f"/v1/blocks/{pest.id}")
    first_page = app.get("/v1/saved?page_size=1").json()
    assert [(item["article_id"], item["article"]) for item in first_page["items"]] == [(ids[1], None)]
    (item,) = app.get("/v1/saved", {"cursor": first_page["next_cursor"]}).json()["items"]
    assert item["article"]["writer_name"] == "minji"
    assert "Keep me" in minji.get("/saved").text
    assert app.delete(f"/v1/saved/{ids[0]}").status_code == 204
    assert "Keep me" not in minji.get("/saved").text


def test_saved_posts_say_that_they_may_be_stale(join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    app = app_of(join("minji"))
    app.put(f"/v1/saved/{services.article()['id']}")
    assert app.get("/v1/saved").json()["may_be_stale"] is False
    answer = services.answer
    monkeypatch.setattr(services, "answer", lambda asked: answer(asked) | {"may_be_stale": True})
    assert app.get("/v1/saved").json()["may_be_stale"] is True
