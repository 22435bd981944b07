"""Tests of how posts that a member has not opened are marked in lists, and counted for each board in the sidebar.

Board 1 is "free", and board 2 is "questions". The `reading` fixture sets who may read which board. `unread.newest` is the cache
of recent posts that the counts come from, and `visits.write()` flushes the buffer of opened posts to the database.
"""

import re
from datetime import timedelta

import pytest
from board_web.accounts.models import User
from board_web.forum.pages import unread
from board_web.forum.visits.recording import visits
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone
from private_reading import reading
from servicekit.ids import first_imported_id

__all__ = ["reading"]  # Keeps the imported fixture from being reported as unused.


@pytest.fixture
def mina(join, monkeypatch):
    """A member who joined 30 days ago, because posts that are older than an account never count as unread."""
    monkeypatch.setattr(unread, "newest", unread.NewestPosts())
    visitor = join("mina", language="en")
    User.objects.filter(id=visitor.id).update(created_at=timezone.now() - timedelta(days=30))
    yield visitor
    visits.write()


def counts(visitor):
    """Return the sidebar's unread counts by board slug. Any page has the sidebar; /rules is a simple one."""
    unread.newest.load()
    links = re.findall(r'href="/b/(\w+)"[^>]*>(.*?)</a>', visitor.get("/rules").html)
    return {slug: int(found[1]) for slug, link in links if (found := re.search(r"Not read yet: </span>(\d+)", link))}


def marked(visitor):
    """Return the ids of the posts that the front page marks as unread."""
    return re.findall(r'<li data-article="(\d+)" class="unread"', visitor.get("/").html)


def test_a_post_is_unread_until_it_is_opened(mina, guest, services):
    first, second, third = (services.article(board_id=board_id)["id"] for board_id in "112")
    assert (counts(mina), marked(mina)) == ({"free": 2, "questions": 1}, [third, second, first])
    assert marked(guest) == [] and 'class="unread"' not in guest.get("/rules").html
    mina.get(f"/a/{second}")
    for _stored in (False, True):  # First from the buffer, then from the database.
        assert (counts(mina), marked(mina)) == ({"free": 1, "questions": 1}, [third, first])
        visits.write()


def test_own_old_and_blocked_posts_are_not_unread(mina, join, services):
    troll = join("troll")
    services.article(writer_id=mina.id)
    services.article(at=timezone.now() - timedelta(days=8))
    services.article(writer_id=troll.id)
    mina.post("/u/troll/block", "/u/troll")
    assert (counts(mina), marked(mina)) == ({}, [])


def test_a_new_member_begins_without_unread_posts(mina, join, services):
    services.article(at=timezone.now() - timedelta(hours=1))
    assert counts(mina) == {"free": 1} and counts(join("late", language="en")) == {}


def test_the_sidebar_marks_private_boards_and_counts_only_readable_ones(mina, services, reading):
    services.boards[0]["reading"], services.boards[1]["reading"] = "members", "staff"
    reading.set(boards={1: "members", 2: "staff"})
    services.article(board_id="1")
    services.article(board_id="2")
    assert counts(mina) == {"free": 1}
    assert re.findall(r'href="/b/(\w+)">[^<]*<span class="lock[^>]*title="([^"]*)"', mina.get("/rules").html) == [
        ("free", "Members only")
    ]


def test_the_counts_cost_a_page_one_query_and_no_request(mina, services):
    for number in range(30):
        services.article(writer_id=number + 1)
    unread.newest.load()
    services.asked.clear()
    with CaptureQueriesContext(connection) as queries:
        assert mina.get("/b/free").status == 200
    assert len(queries) <= 6 and len(services.asked) == 1


def test_imported_post_is_not_unread(mina, services):
    services.article(id=str(first_imported_id(timezone.now())))
    assert (counts(mina), marked(mina)) == ({}, [])
