"""A post page asks the notification service only if the member has unread notifications about that post."""

from collections.abc import Callable

import pytest
from board_services import BoardServices
from board_web.live import badges
from board_web.notifications import service
from page_visitor import Visitor


def test_only_a_thread_with_notifications_costs_a_request(
    join: Callable[..., Visitor], services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    minji, post, asked = join("minji"), int(services.article()["id"]), []
    monkeypatch.setattr(service, "read_thread", lambda user, article_id, comment_ids: asked.append(article_id) or {"unseen": 7})
    monkeypatch.setattr(badges, "unread_threads", badges.Badges(badges.THREADS))
    monkeypatch.setattr("board_web.notifications.clearing.WAIT_SECONDS", 60)
    badges.unread_threads.apply(f"{minji.id} {1 << (post + 1) % badges.FILTER_BITS}".encode())
    minji.get(f"/a/{post}")
    badges.unread_threads.apply(f"{minji.id} {1 << post % badges.FILTER_BITS}".encode())
    minji.client.get(f"/a/{post}", headers={"Sec-Purpose": "prefetch"})
    assert asked == []
    assert " data-unseen>7</span>" in minji.get(f"/a/{post}").html and asked == [post]
