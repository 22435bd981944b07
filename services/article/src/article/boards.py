"""Changes to a board: its names, who may read and write, and its position in the menu. No Kafka event is published."""

from typing import Any

from django.db import transaction
from rest_framework.exceptions import NotFound, PermissionDenied
from servicekit.rest.identity import Caller

from article import audiences
from article.models import Board


@transaction.atomic
def board_change(board_id: int, *, by: Caller, position: int | None = None, **changes: Any) -> Board:
    """Set the fields in `changes`, move the board to `position` (counted from 1), and return it.

    Raises PermissionDenied if the caller is not staff, and NotFound if there is no such board.
    """
    if not by.is_staff:
        raise PermissionDenied("only staff may change boards")
    # A move renumbers all boards, so all are locked, in the order of their ids to avoid a deadlock. With `no_key`, PostgreSQL
    # still lets other transactions insert articles that refer to them.
    boards = list(Board.objects.select_for_update(no_key=True).order_by("id"))
    board = next((candidate for candidate in boards if candidate.id == board_id), None)
    if board is None:
        raise NotFound(f"board not found: {board_id}")
    if "reading" in changes:
        audiences.prepare_for(changes["reading"])  # `reading` is who may read. Raises if other services could miss the change.
    for name, value in changes.items():
        setattr(board, name, value)
    board.save(update_fields=list(changes))
    if position is not None:
        ordered = sorted((other for other in boards if other is not board), key=lambda other: other.position)
        ordered.insert(position - 1, board)
        for place, renumbered in enumerate(ordered, start=1):
            renumbered.position = place
        Board.objects.bulk_update(ordered, ["position"])
    if "reading" in changes:
        audiences.revise()  # Make the other services drop their cached copies of who may read what.
    return board
