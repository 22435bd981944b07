"""When a write function rejects a call, its exception has a message that states the rule."""

from functools import partial

import pytest
from comment import moderation, services
from django.core.exceptions import PermissionDenied
from servicekit.rest.identity import Caller
from servicekit.rest.problems import FieldConflict

pytestmark = [pytest.mark.usefixtures("database"), pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
AUTHOR, OTHER, STAFF = Caller(7, "author"), Caller(8, "other"), Caller(9, "staff", is_staff=True)


def write(parent_id: int | None = None) -> int:
    return services.comment_create(article_id=1, parent_id=parent_id, content="c", writer_id=AUTHOR.id).id


def test_permission_errors_say_who_may_do_the_action() -> None:
    comment_id = write()
    for action, message in [
        (partial(services.comment_update, content="new"), "only its author and staff may change a comment"),
        (services.comment_delete, "only its author and staff may delete a comment"),
        (partial(moderation.comment_hide, hidden=True, reason="why"), "only staff may hide comments and show them again"),
    ]:
        with pytest.raises(PermissionDenied) as refusal:
            action(comment_id=comment_id, by=OTHER)
        assert str(refusal.value) == message


def test_errors_say_why_the_parent_cannot_be_replied_to(monkeypatch: pytest.MonkeyPatch) -> None:
    deleted, hidden = write(), write()
    reply = write(deleted)
    services.comment_delete(comment_id=deleted, by=AUTHOR)
    moderation.comment_hide(comment_id=hidden, by=STAFF, hidden=True, reason="why")
    monkeypatch.setattr(services, "DEPTH_MAX", 1)
    for parent_id, code, problem in [
        (99, "does_not_exist", "article 1 has no comment 99"),
        (deleted, "deleted", f"comment {deleted} was deleted and cannot be answered"),
        (hidden, "hidden", f"comment {hidden} was hidden by staff and cannot be answered"),
        (reply, "too_deep", f"comment {reply} is 1 deep already; answer one above it"),
    ]:
        with pytest.raises(FieldConflict) as conflict:
            write(parent_id)
        assert (conflict.value.field, conflict.value.code, conflict.value.problem) == ("parent_id", code, problem)
