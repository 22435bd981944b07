"""A member's list and counts agree with a plain computation, and are cached until a change."""

import random
from collections import defaultdict
from collections.abc import Callable
from datetime import timedelta
from itertools import count
from typing import Any

import pytest
from django.db import connection
from django.utils import timezone
from notification import caching, rebuilding, selectors
from notification.models import OF_STAFF, Block, Kind, Notification, Priority, Text
from private_reading import reading
from service_suite import client_of

__all__ = ["reading"]
MINJI, JUN, BLOCKED = 1, 2, 3
HIDDEN_POST, PRIVATE_POST = 2, 3
START = timezone.now().replace(microsecond=0) - timedelta(days=1)
comment_ids = count(1)


def store(rows: list[dict[str, Any]]) -> None:
    """Store notifications with these fields. Each is about a new comment below its `post`, unless that is None."""
    texts, notifications = {}, []
    for row in rows:
        post, cause, is_shown = row.pop("post"), f"comment:{next(comment_ids)}", row.pop("is_shown", True)
        if post is not None:
            row |= {"text_id": cause, "article_id": f"article:{post}"}
            texts[cause] = Text(key=cause, article_id=post, is_shown=is_shown)
            texts[row["article_id"]] = Text(key=row["article_id"], article_id=post, is_shown=post != HIDDEN_POST)
        notifications.append(Notification(cause=cause, **row))
    Text.objects.bulk_create(texts.values(), ignore_conflicts=True)
    Notification.objects.bulk_create(notifications)


def random_row(choose: random.Random) -> dict[str, Any]:
    """Times repeat and are not in the order of the ids. A few posts have large groups, and many have small ones."""
    kind = choose.choice([Kind.COMMENT] * 6 + [Kind.REPLY, Kind.DECISION, Kind.REPORT])
    post = choose.choice([1, 1, 1, HIDDEN_POST, PRIVATE_POST, 4, choose.randrange(5, 30), choose.randrange(5, 30)])
    is_about_no_post = kind == Kind.REPORT or (kind == Kind.DECISION and choose.random() < 0.3)
    is_read = choose.random() < 0.5
    return {
        "recipient_id": choose.choice([MINJI] * 9 + [JUN]),
        "post": None if is_about_no_post else post,
        "kind": kind,
        "at": START + timedelta(seconds=choose.randrange(60)),
        "actor_id": choose.choice([BLOCKED, *range(10, 20)]) if kind in (Kind.COMMENT, Kind.REPLY) else None,
        "is_read": is_read,
        "is_seen": is_read or choose.random() < 0.7,
        "is_shown": choose.random() < 0.9,
        "is_muted": choose.random() < 0.05,
        "is_withdrawn": choose.random() < 0.05,
    }


def is_visible(row: Notification, private_posts: set[int]) -> bool:
    if row.is_muted or row.is_withdrawn or row.actor_id == BLOCKED or row.kind in OF_STAFF:
        return False
    return row.kind == Kind.DECISION or (row.text.is_shown and row.text.article_id not in {HIDDEN_POST, *private_posts})


def expected_lines(rows: list[Notification]) -> list[dict[str, Any]]:
    groups = defaultdict(list)
    for row in rows:
        groups[row.is_read, row.cause if row.kind == Kind.DECISION else row.article_id, row.kind].append(row)
    lines = {}
    for group in groups.values():
        lines[not group[-1].is_read, max(row.at for row in group), group[-1].id] = {
            "id": str(group[-1].id),
            "count": len(group),
            "actor_count": len({row.actor_id for row in group} - {None}),
            "first_comment_id": group[0].text_id and str(group[0].text.subject_id),
            "seen": all(row.is_seen for row in group),
        }
    return [lines[position] for position in sorted(lines, reverse=True)]


@pytest.mark.full
def test_pages_and_counts_agree_with_a_plain_computation(board, reading) -> None:
    Block.objects.create(member_id=MINJI, blocked_id=BLOCKED)
    choose = random.Random(1)
    store([random_row(choose) for _ in range(400)])
    stored = Notification.objects.filter(recipient_id=MINJI).select_related("text").order_by("id")
    # The second round reads from the cache. Before the third, a post moves to a private board, which changes no row.
    for private_posts in ({PRIVATE_POST}, {PRIVATE_POST}, {PRIVATE_POST, 1}):
        reading.set(boards={1: "everybody", 2: "staff"}, posts=dict.fromkeys(range(1, 30), 1) | dict.fromkeys(private_posts, 2))
        rows = [row for row in stored if is_visible(row, private_posts)]
        expected, lines, cursor = expected_lines(rows), [], ""
        while cursor is not None:
            page = board.call_api(MINJI, "get", "notifications", page_size=15, cursor=cursor)
            lines += [{name: item[name] for name in expected[0]} for item in page["items"]]
            cursor = page["next_cursor"]
        assert lines == expected
        unseen, unread = sum(not row.is_seen for row in rows), sum(not row.is_read for row in rows)
        assert (page["unseen"], page["unread"], page["up_to"]) == (unseen, unread, str(rows[-1].id))


@pytest.mark.full
@pytest.mark.parametrize("is_read", [False, True], ids=["unread", "read"])
def test_every_change_is_seen_by_the_next_request(board, is_read) -> None:
    board.join(4, "Olga")
    post, other, foreign = board.post(MINJI), board.post(MINJI), board.post(JUN)
    first, mention = board.comment(JUN, post), board.comment(JUN, foreign, "@민지")
    for writer, article_id in ((3, post), (4, post), (JUN, post), (JUN, other)):
        board.comment(writer, article_id)
    board.is_held = True
    late_post = board.post(JUN)
    late_events, board.is_held = board.log[-1:], False
    board.comment(JUN, late_post, "@민지")
    if is_read:
        board.call_api(MINJI, "post", "notifications/read", {})

    def replace_the_oldest() -> None:
        Notification.objects.filter(recipient_id=MINJI, cause=f"comment:{first}").delete()
        board.comment(JUN, other)

    def release_mail() -> None:
        Notification.objects.filter(article=f"article:{post}").update(mail_priority=Priority.WITHHELD)
        board.move_post(post, 2)

    changes = [
        lambda: board.deliver(late_events),
        lambda: board.remove_comment(first),
        lambda: board.restore_comment(first),
        lambda: board.remove_post(post, hidden=True),
        lambda: board.edit_post(post),
        lambda: board.edit_comment(mention, "nobody"),
        lambda: board.edit_comment(mention, "@민지"),
        lambda: board.edit_comment(first, "@민지"),
        lambda: board.set_blocks(MINJI, ["3"]),
        lambda: board.set_blocks(MINJI, []),
        lambda: board.leave(4),
        lambda: rebuilding.rewind(
            {f"comment:{mention}": Text.objects.get(pk=f"comment:{mention}").version}, {}, forgets_members=False
        ),
        replace_the_oldest,
        lambda: board.comment(JUN, post),
        lambda: board.comment(JUN, other),
        release_mail,
        lambda: board.call_api(MINJI, "post", "notifications/seen", {}),
        lambda: board.call_api(MINJI, "put", f"threads/{post}/read", {}),
    ]

    def totals() -> object:
        entries = selectors.entries(MINJI, after=None, limit=100)
        return selectors.counts(MINJI), [(entry.position, entry.count, entry.is_seen) for entry in entries]

    for number, change in enumerate(changes):
        before = totals()
        change()
        after = totals()
        caching.cache.clear()
        assert before != after == totals(), number


def test_a_result_is_not_cached_if_the_rows_change_meanwhile(board) -> None:
    post = board.post(MINJI)
    arrivals = [lambda: board.comment(JUN, post), lambda: None]

    @caching.cached_by_version
    def size(member_id: int) -> int:
        arrivals.pop(0)()
        return Notification.objects.count()

    assert size(MINJI) == 1
    Notification.objects.all().delete()  # This brings back the version that the first call began with.
    assert size(MINJI) == 0


def test_a_minimal_response_has_counts_only_if_something_was_unread(board) -> None:
    post = board.post(MINJI)
    board.comment(JUN, post)
    minimal = {"Prefer": "return=minimal"}
    responses = [
        client_of(MINJI).put(f"/v1/threads/{post}/read", {}, "application/json", headers=headers)
        for headers in (minimal, minimal, {})
    ]
    assert [response.status_code for response in responses] == [200, 204, 200]


@pytest.mark.full
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize("is_read", [False, True], ids=["unread", "read"])
@pytest.mark.parametrize("is_spread", [False, True], ids=["one post", "many posts"])
def test_a_repeated_list_and_another_post_read_few_rows(board, is_spread, is_read) -> None:
    def steps_of(request: Callable[[], Any]) -> int:
        """Count the instructions of SQLite's virtual machine."""
        steps = []
        connection.connection.set_progress_handler(lambda: steps.append(1), 1)
        assert request().status_code in (200, 204)
        connection.connection.set_progress_handler(None, 0)
        return len(steps)

    shared = {"recipient_id": MINJI, "kind": Kind.COMMENT, "actor_id": 9, "is_seen": is_read, "is_read": is_read, "at": START}
    store([shared | {"post": 10 + number * is_spread} for number in range(2000)])
    client, minimal = client_of(MINJI), {"Prefer": "return=minimal"}
    assert steps_of(lambda: client.put("/v1/threads/5/read", {}, "application/json", headers=minimal)) < 200
    first, repeated = (steps_of(lambda: client.get("/v1/notifications")) for _ in range(2))
    assert repeated < first / 4  # What remains are the version's index entries.
