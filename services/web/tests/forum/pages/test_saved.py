"""Tests of saved posts: a member's private list of bookmarks.

A post with a `hidden_reason` is hidden by staff.
"""

import re
from collections.abc import Callable

import pytest
from board_services import BoardServices
from board_web.forum.saved import posts, views
from board_web.forum.saved.models import SavedPost
from page_visitor import PASSWORD, Page, Visitor

Join = Callable[..., Visitor]


def save(visitor: Visitor, article_id: str, **fields: str) -> Page:
    """Submit the post's save button. `saved="0"` unsaves the post, and the form on the /saved page also sends `before`."""
    return visitor.post(f"/a/{article_id}/save", form_at="/saved", **fields)


def test_a_post_is_saved_once_for_one_member(join: Join, guest: Visitor, services: BoardServices) -> None:
    minji, jun, post = join("minji", language="en"), join("jun", language="en"), services.article(title="Keep me")["id"]
    assert [save(minji, post).location for _ in range(2)] == [f"/a/{post}#like"] * 2
    assert minji.get("/saved").text.count("Keep me") == 1 and "Unsave" in minji.get(f"/a/{post}").text
    assert jun.get(f"/a/{post}/save").status == 303  # A GET only redirects, and saves nothing.
    assert "Keep me" not in jun.get("/saved").text and "Unsave" not in jun.get(f"/a/{post}").text
    assert guest.get("/saved").location == "/login?next=%2Fsaved"
    assert save(minji, post, saved="0", before="").location == "/saved"
    assert "not saved any posts" in minji.get("/saved").text
    assert save(minji, "99").status == 404 and not SavedPost.objects.exists()


def test_a_row_has_the_counts_of_any_other_list(join: Join, services: BoardServices) -> None:
    minji, post = join("minji"), services.article(like_count=3)["id"]
    services.comment(post)
    save(minji, post)
    saved, listed = (re.findall(r'data-count="(\w+)">(\d+)', minji.get(path).html) for path in ("/saved", "/b/free"))
    assert saved == listed == [("like_count", "3"), ("view_count", "0"), ("comment_count", "1")]


@pytest.mark.ci
def test_unreadable_saved_post_is_listed_without_its_title(join: Join, services: BoardServices) -> None:
    minji, pest = join("minji", language="en"), join("pest")
    hidden, deleted, _ = saved = [services.article(title="secret", writer_id=writer_id) for writer_id in (7, 7, pest.id)]
    for post in saved:
        save(minji, post["id"])
    # Make the three posts unreadable: hide one, delete one, and block the author of the third.
    hidden["hidden_reason"] = "spam"
    services.now.deleted.add(services.now.articles.pop(deleted["id"])["id"])
    minji.post("/u/pest/block", form_at="/u/pest")
    page = minji.get("/saved")
    assert "secret" not in page.html and page.text.count("deleted or hidden") == 3
    save(minji, deleted["id"], saved="0")
    hidden["hidden_reason"] = ""
    page = minji.get("/saved")
    assert (page.text.count("secret"), page.text.count("deleted or hidden")) == (1, 1)


@pytest.mark.ci
def test_saved_list_is_paginated_and_limited(join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(views, "ROWS", 2)
    monkeypatch.setattr(posts, "SAVED_MAX", 3)
    minji, ids = join("minji", language="en"), [services.article(title=f"post{number}")["id"] for number in range(4)]
    answers = [save(minji, post_id) for post_id in (*ids, ids[0])]
    assert [response.status for response in answers] == [303, 303, 303, 409, 303] and "at most 3 posts" in answers[3].text
    first = minji.get("/saved")
    (older,) = re.findall('href="([^"]+)" rel="next"', first.html)
    assert re.findall(r"post\d", first.text + minji.get(older).text) == ["post2", "post1", "post0"]
    save(minji, ids[0], saved="0")  # This empties the second page, which then redirects to the first.
    assert minji.get(older).location == "/saved" and minji.get("/saved?before=x").status == 404


@pytest.mark.ci
def test_saved_posts_are_deleted_with_the_account(join: Join, services: BoardServices) -> None:
    minji, jun, post = join("minji"), join("jun"), services.article()["id"]
    save(minji, post)
    save(jun, post)
    assert minji.post("/settings/delete", password=PASSWORD).location == "/deleted"
    assert list(SavedPost.objects.values_list("user_id", flat=True)) == [int(jun.id)]
