"""Tests of blocking: a member no longer sees what a blocked person writes, while everybody else still does."""

from collections.abc import Callable

import pytest
from board_services import BoardServices
from board_web.accounts.selectors import forget_names
from board_web.forum.moderation import blocks
from django.db import connection
from django.test.utils import CaptureQueriesContext
from page_visitor import Visitor

Join = Callable[..., Visitor]


def test_posts_and_comments_of_a_blocked_person_are_left_out(guest: Visitor, join: Join, services: BoardServices) -> None:
    member, pest = join("minji", language="en"), join("pest")
    post = services.article(title="A good post", like_count=1)["id"]
    for _ in range(30):
        services.article(title="Noise", writer_id=pest.id)
    services.article(title="Noise", writer_id=pest.id, like_count=5)
    rude = services.comment(post, content="Noise", writer_id=pest.id)["id"]
    services.comment(post, parent_id=rude, content="A calm reply")
    assert member.post("/u/pest/block", form_at="/u/pest").location == "/u/pest"

    for path in ("/", "/b/free", "/popular", f"/a/{post}"):
        forget_names()  # Empty the cache of names, so that its queries are counted.
        services.asked.clear()
        with CaptureQueriesContext(connection) as queries:
            page = member.get(path)
        assert len(queries) <= 5 and len(services.asked) <= 2
        assert "Noise" not in page.html and "A good post" in page.text
        assert "Noise" in guest.get(path).text
    assert "blocked the author of this comment" in page.text and "A calm reply" in page.text
    assert f'data-blocked="{pest.id}"' in member.get("/").html
    for path in ("/u/pest", "/u/pest/comments"):
        page = member.get(path)
        assert "Noise" not in page.html and "Unblock" in page.text
    # A list that has only blocked posts left says so.
    del services.now.articles[post]
    assert "by people you have blocked" in member.get("/b/free").text

    undone = member.post("/u/pest/block", form_at="/settings/blocks", blocked="0", next="/settings/blocks")
    assert "You have not blocked anybody" in member.get(undone.location).text and "Noise" in member.get("/b/free").text


@pytest.mark.ci
def test_a_post_of_a_blocked_person_stays_out_of_the_lists_of_staff_who_lock_it(join: Join, services: BoardServices) -> None:
    staff, pest = join("olga", is_staff=True), join("pest")
    services.article(title="A good post")
    post = services.article(title="Noise", writer_id=pest.id)["id"]
    staff.post("/u/pest/block", form_at="/u/pest")
    assert staff.post(f"/mod/article/{post}", action="lock").status == 303
    for path in ("/", "/b/free"):
        page = staff.get(path)
        assert "Noise" not in page.html and "A good post" in page.text


@pytest.mark.ci
def test_number_of_blocks_is_limited(join: Join, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(blocks, "BLOCKS_MAX", 1)
    member, _, _ = join("minji", language="en"), join("pest"), join("other")
    answers = [member.post(f"/u/{name}/block", form_at="/settings") for name in ("minji", "pest", "pest", "nobody", "other")]
    assert [response.status for response in answers] == [303, 303, 303, 404, 409]
    assert "at most 1 people" in answers[-1].text and "Unblock pest" in answers[-1].text and "/u/other" not in answers[-1].html
