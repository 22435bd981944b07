"""When a write function rejects a call, its exception has a message that states the rule.

`Caller(id, name)` is the logged-in user.
"""

from functools import partial

import pytest
from article import audiences, boards, moderation, services, writers
from django.core.exceptions import PermissionDenied
from rest_framework import exceptions
from servicekit.rest.identity import Caller
from servicekit.rest.problems import FieldConflict, NotFound
from servicekit.testing import published

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
AUTHOR, OTHER, STAFF = Caller(7, "author"), Caller(8, "other"), Caller(9, "staff", is_staff=True)


def test_permission_errors_say_who_may_do_the_action() -> None:
    article = {"article_id": services.article_create(board_id=1, title="t", content="c", by=AUTHOR).id}
    decided, events = article | {"reason": "why"}, published()
    everything = "only user 7 and staff may read or remove everything of that user"
    for action, message in [
        (partial(services.article_update, **article, title="new"), "only its author and staff may change an article"),
        (partial(services.article_empty, **article), "only its author may empty an article"),
        (partial(services.article_delete, **article), "only its author and staff may delete an article"),
        (partial(services.board_create, slug="new", name_ko="새", name_en="New"), "only staff may create boards"),
        (partial(boards.board_change, 1, name_en="New"), "only staff may change boards"),
        (partial(audiences.site_set, "members"), "only staff may change who reads the site"),
        (partial(moderation.article_hide, **decided), "only staff may hide an article"),
        (partial(moderation.article_move, **decided, board_id=2), "only staff may move an article"),
        (partial(moderation.article_lock, **decided, locked=True), "only staff may lock an article"),
        (partial(moderation.article_lock, **decided, locked=False), "only staff may unlock an article"),
        (partial(moderation.article_pin, **decided, pinned=True), "only staff may pin an article"),
        (partial(moderation.article_pin, **decided, pinned=False), "only staff may unpin an article"),
        (partial(writers.articles_by, writer_id=7, before_id=None, limit=1), everything),
        (partial(writers.likes_by, writer_id=7, before_id=None, limit=1), everything),
        (partial(writers.articles_remove, writer_id=7, reason="why"), everything),
        (partial(writers.likes_withdraw, writer_id=7, reason="why"), everything),
    ]:
        with pytest.raises((PermissionDenied, exceptions.PermissionDenied)) as refusal:
            action(by=OTHER)
        assert str(refusal.value) == message
    assert published() == events


def test_errors_say_that_staff_have_locked_or_hidden_the_article() -> None:
    article_id = services.article_create(board_id=1, title="t", content="c", by=AUTHOR).id
    moderation.article_lock(article_id=article_id, by=STAFF, locked=True, reason="why")
    with pytest.raises(services.ArticleLocked, match=f"^article {article_id} was locked by staff$"):
        services.article_update(article_id=article_id, by=AUTHOR, title="new")
    moderation.article_hide(article_id=article_id, by=STAFF, reason="why")
    with pytest.raises(PermissionDenied, match=r"^a hidden article cannot be liked$"):
        services.like_set(article_id=article_id, user_id=OTHER.id, liked=True)


def test_errors_name_the_missing_board_or_article() -> None:
    article_id = services.article_create(board_id=1, title="t", content="c", by=AUTHOR).id
    for action in (
        partial(services.article_create, title="t", content="c"),
        partial(moderation.article_move, article_id=article_id, reason="why"),
    ):
        with pytest.raises(FieldConflict, match=r"^board_id: board not found: 99$") as conflict:
            action(board_id=99, by=STAFF)
        assert conflict.value.code == "does_not_exist"
    with pytest.raises(exceptions.NotFound, match=r"^board not found: 99$"):
        boards.board_change(99, by=STAFF, name_en="New")
    with pytest.raises(NotFound, match=r"^article not found: 99$"):
        services.article_delete(article_id=99, by=STAFF)
