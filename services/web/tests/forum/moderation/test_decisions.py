"""Tests of staff decisions (hide, lock, pin, move) as staff, authors and others see them, and of the public moderation log.

`services.release()` lets read-view catch up. Until then, pages apply a person's own recent changes, which the session remembers,
to read-view's lists. Board 1 is "free", and board 2 is "questions". `/mod/...` are the staff's forms.
"""

import re
from collections.abc import Callable

import pytest
from board_rules.decisions.models import Decision
from board_services import PINNED_MAX, BoardServices
from board_web.accounts.models import Departure, User
from board_web.accounts.selectors import forget_names
from board_web.forum.moderation.views import modlog
from django.utils import timezone
from page_visitor import Visitor

Join = Callable[..., Visitor]


def rows(visitor: Visitor, path: str) -> list[str]:
    """Return the ids of the posts in a list, with a star after each pinned one."""
    return [
        f"{post_id}*" if pinned_class else post_id
        for post_id, pinned_class in re.findall(r'<li data-article="(\d+)"( class="[^"]*pinned)?', visitor.get(path).html)
    ]


@pytest.mark.full
def test_staff_see_their_decisions_before_the_events_are_processed(guest: Visitor, join: Join, services: BoardServices) -> None:
    staff = join("olga", is_staff=True, language="en")
    oldest, spam, misplaced = (services.article()["id"] for _ in range(3))
    services.hold()

    def decide(post: str, action: str, **fields: str) -> str:
        assert staff.post(f"/mod/article/{post}", action=action, **fields).location == f"/a/{post}"
        return post

    # A missing reason, an unknown action, an unknown board and an overlong reason are rejected.
    for invalid_fields in (
        {"action": "hide"},
        {"action": "burn"},
        {"action": "move", "board": "x"},
        {"action": "pin", "reason": "a" * 201},
    ):
        assert staff.post(f"/mod/article/{spam}", **invalid_fields).status == 422
    decide(oldest, "pin")
    decide(spam, "hide", reason="Advertising")
    decide(misplaced, "move", board="2")
    # Guests still get the frozen list, while staff see their own changes applied to it.
    assert rows(guest, "/b/free") == [misplaced, spam, oldest]
    assert (rows(staff, "/b/free"), rows(staff, "/b/questions"), rows(staff, "/u/olga")) == ([f"{oldest}*"], [misplaced], [])
    assert "Advertising" in staff.get(f"/a/{spam}").text
    page = staff.get(f"/a/{decide(oldest, 'lock')}")
    assert "This post is locked" in page.text and "edited" not in page.text

    # Let read-view catch up and freeze it again, then undo two decisions.
    services.release()
    services.hold()
    decide(oldest, "unpin")
    decide(spam, "restore")
    assert rows(guest, "/b/free") == [f"{oldest}*"] and rows(staff, "/b/free") == [spam, oldest]


@pytest.mark.ci
def test_a_post_that_staff_have_changed_leaves_their_lists_when_another_deletes_it(
    join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    staff = join("olga", is_staff=True)
    pinned, locked = (services.article()["id"] for _ in range(2))
    staff.post(f"/mod/article/{pinned}", action="pin")
    staff.post(f"/mod/article/{locked}", action="lock")
    services.now.articles.clear()  # Somebody else deletes both posts.
    monkeypatch.setattr("board_web.shared.ui.own_writes.LATE_SECONDS", -1)  # The staff's own changes count as old.
    assert rows(staff, "/b/free") == rows(staff, "/") == []


@pytest.mark.ci
def test_staff_see_what_somebody_writes_after_they_have_removed_all_earlier_posts(join: Join, services: BoardServices) -> None:
    staff, writer = join("olga", is_staff=True), join("minji")
    services.article(writer_id=writer.id)
    staff.post("/mod/u/minji", action="suspend", reason="spam", days="7", remove="on")
    staff.post("/mod/u/minji", action="unsuspend")
    later = services.article(writer_id=writer.id)["id"]
    assert rows(staff, "/b/free") == [later]


def test_pinned_posts_stand_above_the_first_page(guest: Visitor, join: Join, services: BoardServices) -> None:
    pinned = [services.article(pinned=True)["id"] for _ in range(PINNED_MAX)]
    others = [services.article()["id"] for _ in range(40)]
    assert rows(guest, "/b/free") == [f"{post_id}*" for post_id in pinned[::-1]] + others[::-1]
    assert "*" not in "".join(rows(guest, "/b/free?page=2"))
    assert "Unpin one first" in join("olga", is_staff=True, language="en").post(f"/mod/article/{others[0]}", action="pin").text


@pytest.mark.ci
def test_locked_and_hidden_texts_are_labelled_with_their_state(guest: Visitor, join: Join, services: BoardServices) -> None:
    author = join("minji", language="en")
    post = services.article(writer_id=author.id, locked=True)["id"]
    hidden_comment = services.comment(post, writer_id=author.id, content="You fool", hidden_reason="<Be> kind")["id"]
    services.comment(post, parent_id=hidden_comment, content="A calm reply")
    # A locked post has no comment form. The author of a hidden comment still sees its text, while guests see only the reason.
    page = author.get(f"/a/{post}")
    assert "This post is locked" in page.text and not re.search('id="composer"|/reply|/edit', page.html)
    assert "&lt;Be&gt; kind" in page.text and "You fool" in page.text
    page = guest.get(f"/a/{post}")
    assert "&lt;Be&gt; kind" in page.text and "You fool" not in page.html and "A calm reply" in page.text
    # A comment that was typed before the lock is refused, and its text is kept.
    late_comment = author.post(f"/a/{post}/comments", form_at="/", content="Typed before")
    assert (
        late_comment.status == 403
        and "This post is locked" in late_comment.text
        and "Typed before</textarea>" in late_comment.html
    )

    # On the author's profile, a hidden post leaves the list, and only the author sees it named with the reason.
    offer_id = author.post("/b/free/new", board="free", title="My offer", content="Cheap").location.removeprefix("/a/")
    services.now.articles[offer_id]["hidden_reason"] = "Advertising"
    assert rows(author, "/u/minji") == [post]
    assert "My offer · Reason: Advertising" in author.get("/u/minji").text and "My offer" not in guest.get("/u/minji").html


def test_moderation_log_merges_the_decisions_of_all_services(
    join: Join, services: BoardServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(modlog, "ROWS", 2)
    staff, pest, reader = join("olga", is_staff=True), join("pest"), Visitor("en")
    assert "No decisions yet" in reader.get("/modlog").text
    post = services.article(title="Secret title")["id"]
    # Decisions 1 to 4 come from the article service, the comment service and web's own table. The last has an unknown action.
    services.decision("article", "hide", post, id="1", staff_id=staff.id, reason="<first>")
    services.decision("comment", "delete", "9", id="2", reason="second")
    Decision.objects.create(id=3, action="suspend", kind="user", subject_id=pest.id, reason="third", created_at=timezone.now())
    services.decision("article", "of_a_later_release", post, id="4", reason="fourth")

    services.asked.clear()
    # Each page has two decisions, newest first, and asks each of the two services once.
    first_page, second_page = reader.get("/modlog"), reader.get("/modlog?before=3")
    assert len(services.asked) == 4 and 'href="?before=3"' in first_page.html and "?before=2" not in second_page.html
    assert re.findall(r"Reason: (\S+)", first_page.text + second_page.text) == ["fourth", "third", "second", "&lt;first&gt;"]
    assert "Account suspended · pest the operator" in first_page.text and "Post hidden olga" in second_page.text
    assert "Secret" not in second_page.html and reader.get("/modlog?before=x").status == 404

    # Now the suspended account is deleted, and the article service is down.
    User.objects.filter(id=pest.id).delete()
    Departure.objects.create(user_id=pest.id, left_at=timezone.now(), due_at=timezone.now())
    forget_names()
    services.down.add("article")
    page = reader.get("/modlog")
    assert "Account suspended · former member" in page.text and "Some decisions are not available" in page.text
