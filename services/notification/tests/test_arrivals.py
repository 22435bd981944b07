"""The `up_to` of a list covers no notification that was on its way while the list was read."""

import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from django.db import connection, transaction
from notification import locking, selectors
from notification.fan_out import FanOut
from notification.models import Notification
from overlapping import has_to_wait
from private_reading import reading

__all__ = ["reading"]
MINJI, JUN, CHEOLSU = 1, 2, 3
on_postgresql = pytest.mark.parametrize("database", ["postgresql"], indirect=True)


def assert_only_listed_are_marked(board: Any, page: dict[str, Any]) -> None:
    board.call_api(MINJI, "post", "notifications/read", {"up_to": page["up_to"]})
    marked = Notification.objects.filter(recipient_id=MINJI, is_seen=True)
    assert marked.count() == sum(item["count"] for item in page["items"]) > 0


@pytest.mark.ci
@on_postgresql
@pytest.mark.parametrize("is_fan_out", [False, True], ids=["handler", "fan-out"])
def test_notification_that_is_committed_after_a_later_one_is_not_marked_unlisted(
    board: Any, is_fan_out: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(locking, "NOTIFIERS_WAIT_MS", 60_000)  # On a busy machine, the test may be slow to commit.
    slow_post, fast_post = board.post(CHEOLSU if is_fan_out else MINJI), board.post(MINJI)
    if is_fan_out:
        board.comment(MINJI, slow_post)
        board.comment(JUN, slow_post)
    pages = []

    def notify_slowly() -> object:
        return FanOut().run_once(threading.Event()) if is_fan_out else board.comment(JUN, slow_post)

    def notify_and_list() -> None:
        board.comment(JUN, fast_post)
        pages.append(board.call_api(MINJI, "get", "notifications"))

    has_to_wait(notify_slowly, notify_and_list)
    assert Notification.objects.filter(recipient_id=MINJI).count() == 2
    assert_only_listed_are_marked(board, pages[0])


@pytest.mark.ci
@on_postgresql
def test_notifying_a_member_delays_neither_another_worker_nor_another_members_list(board: Any) -> None:
    first, second = board.post(MINJI), board.post(MINJI)
    assert not has_to_wait(lambda: board.comment(JUN, first), lambda: board.comment(JUN, second))
    assert not has_to_wait(lambda: board.comment(JUN, first), lambda: board.lines(CHEOLSU))


@pytest.mark.ci
@on_postgresql
def test_a_frozen_worker_does_not_take_a_list_down(board: Any) -> None:
    post = board.post(MINJI)
    board.comment(JUN, post)

    def list_in_own_connection() -> Any:
        try:
            return board.call_api(MINJI, "get", "notifications")
        finally:
            connection.close()

    with ThreadPoolExecutor(1) as pool, transaction.atomic():
        board.comment(CHEOLSU, post)
        page = pool.submit(list_in_own_connection).result(timeout=60)
    assert [item["count"] for item in page["items"]] == [1]


def test_notification_that_arrives_after_the_readable_posts_were_found_is_not_marked_unlisted(
    board: Any, reading: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    known_post, new_post = board.post(MINJI), board.post(MINJI)
    reading.set(boards={1: "everybody", 2: "staff"}, posts={int(known_post): 1, int(new_post): 1})
    board.comment(JUN, known_post)
    find_post_ids = selectors.post_ids_of

    def find_before_two_arrivals(*arguments: Any) -> list[int]:
        found = find_post_ids(*arguments)
        board.comment(JUN, new_post)
        board.comment(JUN, known_post)
        return found

    with monkeypatch.context() as patch:
        patch.setattr(selectors, "post_ids_of", find_before_two_arrivals)
        page = board.call_api(MINJI, "get", "notifications")
    assert Notification.objects.filter(recipient_id=MINJI).count() == 3
    assert_only_listed_are_marked(board, page)
