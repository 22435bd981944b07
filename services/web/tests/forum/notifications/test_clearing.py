"""A post page asks the notification service only if the member has unread notifications about that post.

Opening a post marks its notifications as read, by `service.read_thread`. To save that request, `unread_threads` has a bit filter
for each member, in which a post with unread notifications sets bit `id % FILTER_BITS`.
"""

from collections.abc import Callable

import pytest
from board_rules.valkey_names import UNREAD_THREADS
from board_services import BoardServices
from board_web.forum.notifications import service
from board_web.shared.clients.http import Response
from board_web.shared.live import badges
from page_visitor import Visitor


def test_only_a_thread_with_notifications_costs_a_request(
    join: Callable[..., Visitor], services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    minji = join("minji")
    post = int(services.article()["id"])
    requested_posts = []

    def read_thread(user: object, article_id: int, comment_ids: object) -> dict[str, int]:
        """Record the request, and answer that the member has seven unseen notifications left."""
        requested_posts.append(article_id)
        return {"unseen": 7}

    monkeypatch.setattr(service, "read_thread", read_thread)
    monkeypatch.setattr(badges, "unread_threads", badges.Badges(UNREAD_THREADS))
    # The page waits only briefly for the answer, which a busy test machine could miss.
    monkeypatch.setattr("board_web.forum.notifications.clearing.WAIT_SECONDS", 60)
    # `apply` takes an update of the form "<member id> <filter>". First only another post's bit is set.
    badges.unread_threads.apply(f"{minji.id} {1 << (post + 1) % badges.FILTER_BITS}".encode())
    minji.get(f"/a/{post}")
    # Now this post's bit is set, but a browser's prefetch does not count as reading.
    badges.unread_threads.apply(f"{minji.id} {1 << post % badges.FILTER_BITS}".encode())
    minji.client.get(f"/a/{post}", headers={"Sec-Purpose": "prefetch"})
    assert requested_posts == []
    # A real visit sends the request, and the page's badge shows the count from the answer.
    assert " data-unseen>7</span>" in minji.get(f"/a/{post}").html and requested_posts == [post]


def test_the_header_keeps_its_count_if_nothing_was_unread(
    join: Callable[..., Visitor], services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    minji, post = join("minji"), int(services.article()["id"])
    preferences = []

    def ask(method: str, url: str, *, headers: dict[str, str], **_: object) -> Response:
        preferences.append(headers["Prefer"])
        return Response(None, {})

    monkeypatch.setattr(service, "ask", ask)
    monkeypatch.setattr(badges.badges, "of", lambda member_id: 4)
    monkeypatch.setattr("board_web.forum.notifications.clearing.may_have_unread", lambda *_: True)
    monkeypatch.setattr("board_web.forum.notifications.clearing.WAIT_SECONDS", 60)
    assert " data-unseen>4</span>" in minji.get(f"/a/{post}").html and preferences == ["return=minimal"]
