"""Who is told of the decisions about an imported text that a member takes over while it is hidden.

Decisions have partitions of their own, so they may arrive anywhere between the events of their text.
"""

from datetime import timedelta
from functools import partial
from typing import Any

import pytest
from django.db import transaction
from notification.models import Notification
from servicekit.ids import first_imported_id

OWNER, OTHER = 1, 2


@pytest.mark.parametrize("kind", ["article", "comment"])
@pytest.mark.parametrize("ending", ["restore", "delete", "restore in release 1.2.0"])
def test_the_new_writer_is_told_only_of_the_decisions_of_others(board: Any, kind: str, ending: str) -> None:
    author, post = first_imported_id(board.now), board.post(OTHER)
    board.is_held, board.log = True, []
    if kind == "article":
        text = board.post(author)
        hide, restore, delete = partial(board.remove_post, hidden=True), board.edit_post, board.remove_post
    else:
        text = board.comment(author, post)
        hide, restore, delete = board.remove_comment, board.restore_comment, board.remove_comment
    board.decide("edit", kind, text, by=OWNER)
    board.decide("hide", kind, text, by=OTHER)
    hide(text)
    board.now += timedelta(hours=1)
    hide(text, **({} if "1.2.0" in ending else {"writer_id": str(OWNER)}))
    action = ending.split(maxsplit=1)[0]
    board.decide(action, kind, text, by=OWNER)
    board.decide(action, kind, text, by=OTHER)
    if action == "restore":
        restore(text, writer_id=str(OWNER))
    else:
        delete(text)

    decisions = [event for event in board.log if event.type.endswith(".decided")]
    changes = [event for event in board.log if event not in decisions]
    told = Notification.objects.filter(kind="decision").order_by("at")
    for position in range(len(changes) + 1):
        with transaction.atomic():
            board.deliver(changes[:position] + decisions + changes[position:])
            found = list(told.values_list("recipient_id", "action", "is_read", "mail_priority"))
            assert found == [(OWNER, "hide", True, None), (OWNER, action, False, 1)], position
            transaction.set_rollback(True)
