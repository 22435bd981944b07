"""A mention keeps its member through changes of name, edits, hiding, and any order of the topics."""

from datetime import timedelta
from typing import Any

import pytest
from board_rules.name_history import hash_name
from django.test import Client
from notification.models import Mention, Notification, PastName
from servicekit.rest import service_key

WRITER, JUN, PARK, NEWCOMER = 1, 2, 10, 11
pytestmark = pytest.mark.ci


def notified() -> set[int]:
    return set(Notification.objects.filter(kind="mention", is_withdrawn=False).values_list("recipient_id", flat=True))


def post_and_rename(board: Any, content: str = "Pay @Jun Park please") -> str:
    board.join(PARK, "Jun Park")
    post = board.post(WRITER, content)
    board.rename(PARK, "June Hollow")
    return post


def take_the_old_name(board: Any) -> None:
    board.now += timedelta(days=31)
    board.join(NEWCOMER, "Jun Park")


@pytest.mark.full
@pytest.mark.parametrize("has_history", [True, False])
def test_edits_keep_the_member_and_add_the_present_holder(board: Any, has_history: bool) -> None:
    post = post_and_rename(board)
    if not has_history:  # As release 1.2.0 has left the rows.
        PastName.objects.all().delete()
        Mention.objects.update(earliest_at=None)
    board.edit_post(post, content="Pay @Jun Park, please")
    assert notified() == {PARK}
    take_the_old_name(board)
    for content, expected in {
        "Pay @Jun Park today": {PARK},
        "Pay @Jun Park today, and welcome @Jun Park": {PARK, NEWCOMER},
        "Pay @Jun today": {JUN},
        "Pay @Jun Park now": {NEWCOMER},
    }.items():
        board.edit_post(post, content=content)
        assert notified() == expected, content


def test_a_reserved_name_is_no_mention_of_a_shorter_one(board: Any) -> None:
    post_and_rename(board, "Hello")
    board.post(WRITER, "Pay @Jun Park")
    assert notified() == set()


def test_one_of_two_equal_mentions_can_be_edited(board: Any) -> None:
    post = post_and_rename(board, "@Jun Park, @Jun Park")
    board.edit_post(post, content="@Jun Park, @Jun Park again")
    assert list(Mention.objects.values_list("member_id", flat=True)) == [PARK, PARK]


def test_a_restored_text_means_the_same_member(board: Any) -> None:
    post = post_and_rename(board)
    take_the_old_name(board)
    board.remove_post(post, hidden=True)
    assert Mention.objects.get().word == ""
    board.edit_post(post)
    assert notified() == {PARK}


@pytest.mark.full
@pytest.mark.parametrize("first_topic", ["user", "article"])
@pytest.mark.parametrize("is_purged", [False, True])
def test_a_new_database_finds_the_same_member(board: Any, first_topic: str, is_purged: bool) -> None:
    board.is_held = True
    post = post_and_rename(board)
    renamed = board.log[-1].data
    take_the_old_name(board)
    board.edit_post(post, content="Pay @Jun Park, please")
    events = board.log
    if is_purged:
        events = {event.subject: event for event in events}.values()
        renamed["past_names"] = [
            {"name_hash": hash_name("jun park"), "since": renamed["created_at"], "until": renamed["renamed_at"]}
        ]
    board.deliver(sorted(events, key=lambda event: not event.type.startswith(first_topic)))
    assert notified() == {PARK}


def test_leaving_erases_the_history_and_passes_no_mention_on(board: Any) -> None:
    post = post_and_rename(board)
    board.leave(PARK)
    board.edit_post(post, content="Pay @Jun Park, please")
    assert not PastName.objects.exists() and notified() == set()


def test_only_services_read_when_mentions_were_typed(board: Any) -> None:
    post = post_and_rename(board)
    created_at = board.log[-2].data["created_at"]
    board.edit_post(post, content="Pay @Jun Park, please")
    url = f"/v1/internal/mentions?texts=article:{post},comment:1"
    mention = {"word": "jun park", "earliest": created_at, "latest": created_at, "member_id": str(PARK)}
    assert Client(headers=service_key.headers()).get(url).json()["items"] == [{"key": f"article:{post}", "mentions": [mention]}]
    assert Client().get(url).status_code == 401
