"""Tests of how `board verify` compares members' notifications with their causes in the event log, on a small fixed story.

A cause is a post, a comment or a staff decision, and `Causes` collects them from events. `Rows` has the stored notifications by
recipient. Each cause needs exactly one notification per recipient. The kinds "thread", "post" and "notice" (for followers, and of
staff notices) are allowed but not required.

The Korean strings are sample texts: 제목 is "title", 옛 제목 "old title", 보세요 "look", and 광고 "advertisement".
"""

from datetime import UTC, datetime
from typing import Any

import pytest
from board_cli.verify import Differences
from board_cli.verify.causes import Causes, hash_name
from board_cli.verify.notifications import compare_notifications, people_in

NOW = datetime.now(UTC).isoformat()
Rows = dict[str, list[dict[str, Any]]]


def causes() -> Causes:
    """User 1 writes a post, 2 comments and mentions 3, 1 replies, and 3 writes a comment that staff hide."""
    found, common = Causes(), {"article_id": "10", "created_at": NOW}
    events: list[tuple[str, dict[str, Any]]] = [
        *(("user.created", {"user_id": user, "name": f"User{user}", "version": 1}) for user in "123"),
        ("article.created", {"title": "제목", "content": "", "writer_id": "1"}),
        ("comment.created", {"comment_id": "20", "content": "@user3 보세요", "writer_id": "2"}),
        ("comment.created", {"comment_id": "21", "content": "`@user3`", "writer_id": "1", "parent_id": "20"}),
        ("comment.created", {"comment_id": "22", "content": "광고", "writer_id": "3"}),
        ("comment.deleted", {"comment_id": "22"}),
        ("comment.decided", {"decision_id": "1", "action": "hide", "kind": "comment", "subject_id": "22", "staff_id": "9"}),
    ]
    for version, (kind, data) in enumerate(events, 1):
        found.take({"type": kind, "aggregateversion": version, "data": common | data})
    return found


def row(kind: str, comment_id: str, actor_id: str | None, excerpt: str, action: str = "") -> dict[str, Any]:
    given = {"kind": kind, "comment_id": comment_id, "actor_id": actor_id, "excerpt": excerpt, "action": action}
    return {"id": "1", "article_id": "10", "title": "제목", "created_at": NOW} | given


def right() -> Rows:
    """Return the notifications that the story must cause. The @user3 in comment 21 is code, and so is not a mention."""
    return {
        "1": [row("comment", "20", "2", "@user3 보세요")],
        "2": [row("reply", "21", "1", "`@user3`")],
        "3": [row("mention", "20", "2", "@user3 보세요"), row("decision", "22", None, "", "hide")],
    }


def compared(rows: Rows) -> str:
    """Return the differences that `board verify` finds in these notifications, one per line."""
    differences, logged = Differences(), causes()
    compare_notifications(logged, people_in(logged), rows.__getitem__, differences)
    return "\n".join(differences.texts)


def test_correct_notifications_give_no_difference() -> None:
    assert compared(right()) == ""


def test_follow_and_notice_notifications_are_allowed_once_per_text() -> None:
    rows = right()
    rows["3"] += [row("thread", "21", "1", "`@user3`"), row("post", "", "1", ""), row("notice", "", None, "")]
    assert compared(rows) == ""
    rows["3"].append(row("thread", "20", "2", "@user3 보세요"))
    rows["1"].append(row("post", "", "1", ""))
    assert "expected 1, found 2" in compared(rows) and "is a post for that user" in compared(rows)


def test_a_new_kind_is_checked_only_for_its_title_and_excerpt() -> None:
    rows = right()
    rows["2"] += [row("thanks", "20", actor_id, "@user3 보세요") for actor_id in "13"]
    rows["3"].append(row("welcome", "", None, "") | {"article_id": None, "title": ""})
    assert compared(rows) == ""
    rows["3"].append(row("thanks", "22", "1", "광고"))  # Staff have hidden this comment.
    assert "excerpt: expected '', found '광고'" in compared(rows)


def test_only_a_new_kind_from_the_writer_of_a_text_replaces_its_notification() -> None:
    rows = right()
    rows["1"] = [row("quote", "20", "2", "@user3 보세요")]
    assert compared(rows) == ""
    rows["1"] = [row("thanks", "20", "3", "@user3 보세요")]
    assert "expected 1, found 0" in compared(rows)


def test_a_mention_stays_with_a_renamed_member_and_is_not_required_for_the_next_holder_of_the_name() -> None:
    differences, logged = Differences(), causes()
    for user, name in (("3", "Other"), ("4", "User3")):
        data = {"user_id": user, "name": name, "version": 2, "created_at": NOW, "renamed_at": "2999-01-01T00:00:00Z"}
        logged.take({"type": "user.created", "data": data})
    rows = right() | {"4": []}
    compare_notifications(logged, people_in(logged), rows.__getitem__, differences)
    del rows["3"][0]  # A mention that is consumed after the change notifies nobody.
    compare_notifications(logged, people_in(logged), rows.__getitem__, differences)
    assert differences.texts == []


def test_a_mention_of_a_former_name_is_not_required_for_a_member_with_its_first_word() -> None:
    differences, logged = Differences(), causes()
    data = {"user_id": "4", "name": "Other", "version": 2, "created_at": NOW, "renamed_at": NOW}
    logged.take({"type": "user.created", "data": data})
    rows = right()
    rows["4"] = [rows["3"].pop(0)]  # Their name was "user3 보세요".
    compare_notifications(logged, people_in(logged), rows.__getitem__, differences)
    assert differences.texts == []


def test_a_mention_of_a_reserved_name_is_required_for_nobody() -> None:
    differences, logged = Differences(), causes()
    past_names = [{"name_hash": hash_name("user3 보세요"), "since": NOW, "until": NOW}]
    data = {"user_id": "4", "name": "Other", "version": 2, "created_at": NOW, "renamed_at": NOW, "past_names": past_names}
    logged.take({"type": "user.created", "data": data})
    rows = right() | {"4": []}
    rows["3"].pop(0)
    compare_notifications(logged, people_in(logged), rows.__getitem__, differences)
    assert differences.texts == []


@pytest.mark.parametrize(
    ("is_emptied", "is_member", "is_right"), [(True, False, True), (True, True, False), (False, False, False)]
)
def test_only_an_emptied_post_of_an_unknown_account_may_lack_its_title(is_emptied: bool, is_member: bool, is_right: bool) -> None:
    """The log of a restored board has no event about an account that was deleted before the backup."""
    differences, logged = Differences(), causes()
    data = {"article_id": "10", "created_at": NOW, "title": "제목", "content": "", "writer_id": "1", "is_emptied": is_emptied}
    logged.take({"type": "article.updated", "aggregateversion": 99, "data": data})
    if not is_member:
        del logged.members["1"]
    rows = right()
    rows["2"][0]["title"] = ""
    compare_notifications(logged, people_in(logged), rows.__getitem__, differences)
    assert (differences.texts == []) == is_right


def test_a_post_of_a_blocked_writer_has_no_title() -> None:
    rows = right()
    rows["2"][0] |= {"article_blocked": True, "title": ""}
    assert compared(rows) == ""
    rows["2"][0]["title"] = "제목"
    assert "title: expected '', found '제목'" in compared(rows)


@pytest.mark.parametrize(("person", "place"), [("1", 0), ("2", 0), ("3", 0), ("3", 1)])
def test_missing_or_duplicate_notification_is_reported(person: str, place: int) -> None:
    rows = right()
    removed = rows[person].pop(place)
    assert "expected 1, found 0" in compared(rows)
    rows[person] += [removed, removed]
    assert "expected 1, found 2" in compared(rows)


@pytest.mark.parametrize(
    ("person", "wrong", "expected"),
    [
        ("1", row("comment", "22", "3", "광고"), "its text can be read"),
        ("1", row("comment", "21", "1", "`@user3`"), "is a comment for that user"),
        ("3", row("reply", "21", "1", "`@user3`"), "is a reply for that user"),
        ("3", row("decision", "22", None, "광고", "delete"), "excerpt"),
        ("2", row("decision", "22", None, "", "hide"), "the writer of its text"),
        ("3", row("mention", "21", "1", "`@user3`") | {"title": "옛 제목"}, "title"),
    ],
)
def test_notification_without_a_cause_or_with_a_wrong_text_is_reported(person: str, wrong: dict[str, Any], expected: str) -> None:
    rows = right()
    rows[person].append(wrong)
    assert expected in compared(rows)


def test_a_hidden_comment_that_is_handed_over_has_its_new_writer() -> None:
    found, data = causes(), {"article_id": "10", "comment_id": "22", "writer_id": "2"}
    found.take({"type": "comment.deleted", "aggregateversion": 99, "data": data})
    assert found.texts["comment", "22"].writer_id == "2"
