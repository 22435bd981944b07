"""Tests of the marks for comments that are new since a member's last visit, in lists and in a thread.

`/a/<id>` is a post's page, and `/b/free` its board's list. Visits are buffered in memory: `visits.write()` stores them as `Visit`
rows, and `visits.waiting` returns those still buffered.
"""

import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from itertools import count
from typing import Any

import pytest
from board_services import BoardServices
from board_web.accounts.models import User
from board_web.club.personal.leaving import account_delete
from board_web.forum.pages import new_comments
from board_web.forum.visits.models import Visit
from board_web.forum.visits.recording import Seen, Visits, visits
from django.db import connection
from django.template.loader import render_to_string
from django.test.utils import CaptureQueriesContext
from django.utils import translation
from django.utils.html import strip_tags
from page_visitor import Visitor
from servicekit.envelope import format_time

Join = Callable[..., Visitor]
Write = Callable[..., str]


@pytest.fixture
def post(services: BoardServices) -> str:
    return str(services.article()["id"])


@pytest.fixture
def write(services: BoardServices, post: str) -> Write:
    """Return a function that adds a comment, each later than the one before."""
    seconds, began = count(1), datetime.now(UTC)
    return lambda **given: services.comment(post, created_at=format_time(began + timedelta(seconds=next(seconds))), **given)["id"]


def marks(visitor: Visitor, path: str = "/b/free") -> list[str]:
    """Return the numbers of the "+N" marks in a list of posts."""
    return re.findall(r'class="plus">\+(\d+)', visitor.get(path).html)


def new_ones(html: str) -> list[str]:
    """Return the ids of the comments that a post's page marks as new."""
    return re.findall(r'<li id="c(\d+)" class="new"', html)


@pytest.mark.full
@pytest.mark.parametrize("is_stored", [False, True])
def test_comments_since_the_last_visit_are_marked_only_for_that_member(
    join: Join, guest: Visitor, services: BoardServices, post: str, write: Write, is_stored: bool
) -> None:
    minji, jun = join("minji"), join("jun")
    old = write()
    assert marks(minji) == [] and new_ones(minji.get(f"/a/{post}").html) == []
    if is_stored:
        visits.write()
        assert Visit.objects.get().comment_count == 1 and not visits.waiting(int(minji.id), {int(post)})
    last, reply = write(), write(parent_id=old)
    services.asked.clear()
    with CaptureQueriesContext(connection) as queries:
        assert marks(minji) == ["2"]
    assert len(queries) <= 5 and len(services.asked) <= 2
    assert (marks(minji, "/"), marks(jun), marks(guest)) == (["2"], [], [])
    assert f'href="/a/{post}/comments/new"' in minji.get("/b/free").html
    address = minji.get(f"/a/{post}/comments/new").location
    assert address.endswith(f"#c{reply}")
    assert new_ones(minji.get(address).html) == [reply, last]
    assert new_ones(jun.get(f"/a/{post}").html) == new_ones(guest.get(address).html) == []
    assert marks(minji) == [] and new_ones(minji.get(f"/a/{post}").html) == []


def test_own_comments_and_those_of_blocked_people_are_not_new(join: Join, post: str, write: Write) -> None:
    minji, jun = join("minji"), join("jun")
    minji.post("/u/jun/block", "/u/jun")
    minji.get(f"/a/{post}")
    write(writer_id=minji.id), write(writer_id=jun.id)
    other = write()
    assert new_ones(minji.get(f"/a/{post}").html) == [other]


def test_a_new_comment_is_marked_although_another_was_deleted(
    join: Join, services: BoardServices, post: str, write: Write
) -> None:
    minji = join("minji")
    write(), write()
    minji.get(f"/a/{post}")
    services.now.comments[post][0]["deleted"] = True
    assert marks(minji) == []
    write()
    assert marks(minji) == ["1"]


@pytest.mark.ci
def test_new_comments_on_a_later_page_are_still_marked_after_following_the_link(join: Join, post: str, write: Write) -> None:
    minji, first = join("minji"), write()
    for _ in range(120):
        write()
    minji.get(f"/a/{post}")
    assert marks(minji) == ["21"]  # She has not been shown the second page.
    minji.get(f"/a/{post}?after=100")
    assert marks(minji) == []
    reply, last = write(parent_id=first), write()
    html = minji.get(f"/a/{post}").html
    assert new_ones(html) == [reply]
    onwards = re.findall(r'data-key="new" href="([^"]+)"', html)[0].replace("&amp;", "&")
    address = minji.get(onwards).location
    assert address.endswith(f"#c{last}") and new_ones(minji.get(address).html) == [last]


@pytest.mark.ci
def test_own_comment_on_a_later_page_is_not_announced_as_new(join: Join, post: str, write: Write) -> None:
    minji = join("minji")
    for _ in range(120):
        write()
    for page in ("", "?after=100"):
        minji.get(f"/a/{post}{page}")
    write(writer_id=minji.id)
    assert 'data-key="new"' not in minji.get(f"/a/{post}").html
    write()
    assert 'data-key="new"' in minji.get(f"/a/{post}").html


@pytest.mark.ci
def test_author_who_never_opened_the_post_is_led_to_its_first_new_comment(join: Join, services: BoardServices) -> None:
    minji = join("minji")
    post = services.article(writer_id=minji.id, created_at=format_time(datetime.now(UTC) - timedelta(hours=1)))["id"]
    first = services.comment(post, created_at=format_time(datetime.now(UTC)))["id"]
    assert minji.get(f"/a/{post}/comments/new").location.endswith(f"#c{first}")


@pytest.mark.full
@pytest.mark.parametrize("since", ["x", "2026-13-45T00:00:00.000Z", "\x00"])
def test_invalid_since_parameter_still_shows_the_thread(join: Join, guest: Visitor, post: str, since: str) -> None:
    for visitor in (join("minji"), guest):
        assert visitor.client.get(f"/a/{post}", {"since": since}).status_code == 200
        assert visitor.client.get(f"/a/{post}/comments/new", {"since": since})["Location"] == f"/a/{post}#comments"


def test_prefetch_does_not_count_as_a_visit(join: Join, post: str, write: Write) -> None:
    minji = join("minji")
    minji.get(f"/a/{post}")
    write()
    minji.client.get(f"/a/{post}", headers={"Sec-Purpose": "prefetch"})
    assert marks(minji) == ["1"]


def test_stored_and_buffered_visits_are_deleted_with_the_account(join: Join, services: BoardServices, post: str) -> None:
    minji, other = join("minji"), services.article()["id"]
    minji.get(f"/a/{post}")
    visits.write()
    minji.get(f"/a/{other}")
    user: Any = User.objects.get(id=minji.id)
    account_delete(user, by=user)
    visits.write()
    assert not Visit.objects.exists() and not visits.waiting(int(minji.id), {int(other)})


@pytest.mark.ci
def test_list_does_not_count_new_comments_of_blocked_people(join: Join, services: BoardServices, post: str, write: Write) -> None:
    minji, jun, olga = join("minji"), join("jun"), join("olga")
    services.now.articles[post]["writer_id"] = olga.id
    minji.post("/u/jun/block", "/u/jun")
    write()
    minji.get(f"/a/{post}")
    write(writer_id=jun.id)
    lists = ("/", "/b/free", "/u/olga")
    assert [marks(minji, path) for path in lists] == [[]] * 3
    write(), write()
    assert [marks(minji, path) for path in lists] == [["2"]] * 3
    services.down.add("comment")
    assert marks(minji) == ["2"]
    write()
    assert marks(minji) == ["4"]  # Without the comment service, the blocked person's comment cannot be left out.


@pytest.mark.full
@pytest.mark.parametrize("is_stored", [False, True])
def test_unseen_comments_on_a_later_page_keep_their_mark_after_a_newer_reply_was_shown(
    join: Join, post: str, write: Write, is_stored: bool
) -> None:
    minji = join("minji")
    minji.get(f"/a/{post}")
    comments = [write() for _ in range(104)]
    minji.get(f"/a/{post}")
    assert marks(minji) == ["4"]
    reply = write(parent_id=comments[0])  # It pushes a comment that she has seen to the second page.
    assert marks(minji) == ["5"]
    assert new_ones(minji.get(minji.get(f"/a/{post}/comments/new").location).html) == [reply]
    if is_stored:
        visits.write()
    assert marks(minji) == ["4"]
    address = minji.get(f"/a/{post}/comments/new").location
    assert address.endswith(f"#c{comments[100]}") and new_ones(minji.get(address).html) == comments[100:]
    assert marks(minji) == [] and new_ones(minji.get(f"/a/{post}").html) == []


@pytest.fixture
def long_thread(write: Write) -> list[str]:
    return [write() for _ in range(120)]


def having_read_all(visitor: Visitor, post: str) -> Visitor:
    for page in ("", "?after=100"):
        visitor.get(f"/a/{post}{page}")
    return visitor


@pytest.mark.full
@pytest.mark.parametrize("is_own", [False, True])
def test_a_reply_on_the_first_page_keeps_its_mark_after_the_last_page_was_shown(
    join: Join, post: str, write: Write, long_thread: list[str], is_own: bool
) -> None:
    minji = having_read_all(join("minji"), post)
    reply = write(parent_id=long_thread[0])
    write(writer_id=minji.id if is_own else 7)
    minji.get(f"/a/{post}?after=100")
    assert marks(minji) == ["1"] and new_ones(minji.get(f"/a/{post}").html) == [reply]
    assert marks(minji) == []


@pytest.mark.ci
def test_deleting_a_seen_comment_does_not_take_the_mark_from_an_unseen_one(
    join: Join, services: BoardServices, post: str, write: Write, long_thread: list[str]
) -> None:
    minji = having_read_all(join("minji"), post)
    unseen = write()
    write(parent_id=long_thread[0])
    minji.get(f"/a/{post}")
    services.now.comments[post][1]["deleted"] = True
    minji.get(f"/a/{post}")
    assert marks(minji) == ["1"] and new_ones(minji.get(f"/a/{post}?after=100").html) == [unseen]
    assert marks(minji) == []


@pytest.mark.ci
def test_a_visit_stores_a_bounded_number_of_comments(
    join: Join, post: str, write: Write, long_thread: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(new_comments, "LATER_IDS_MAX", 1)
    minji = having_read_all(join("minji"), post)
    write(parent_id=long_thread[0]), write(parent_id=long_thread[0]), write()
    minji.get(f"/a/{post}")
    visits.write()
    assert Visit.objects.get().later_ids == "" and marks(minji) == ["1"]


def test_a_later_visit_through_another_process_replaces_a_buffered_one_and_is_exported(join: Join) -> None:
    member_id, here = int(join("minji").id), Visits()
    earlier, later = Seen(1, "2026-03-01T09:00:00.000Z"), Seen(2, "2026-03-01T10:00:00.000Z")
    here.note(member_id, 7, earlier)
    for article_id in (7, 8):
        here._on_announced(member_id, article_id, list(later))
    here.write()
    assert list(Visit.objects.values_list("article_id", "until")) == [(7, later.until)]
    here.write_all_of(member_id)
    assert Visit.objects.count() == 2


def test_a_screen_reader_hears_no_plural_after_a_count_of_one() -> None:
    def heard(count: int) -> str:
        item = {"id": "1", "comment_count": count, "new_comments": count}
        with translation.override("en"):
            return " ".join(strip_tags(render_to_string("pages/_comment_count.html", {"item": item})).split())

    assert (heard(1), heard(2)) == ("Comments 1+1 new comment", "Comments 2+2 new comments")
