"""Keeps the retry of an upload from bringing back a file that its owner has deleted.

The id of an upload follows from its idempotency key, so the file would reappear in every text that links it. A deleted id is
therefore stored among the idempotency keys, which expire after a day.
"""

from servicekit.outbox.models import IdempotencyKey
from servicekit.outbox.publishing import unit_of_work

from board_web.forum.pictures.models import Picture
from board_web.forum.pictures.refusals import NotTaken


def note_deleted(picture: Picture) -> None:
    with unit_of_work():
        IdempotencyKey.objects.get_or_create(caller_id=picture.owner_id, key=_key(picture.id), defaults={"created_id": 0})


def require_not_deleted(owner_id: int, picture_id: str) -> None:
    """Raise NotTaken if the owner has recently deleted the upload with this id."""
    if IdempotencyKey.objects.filter(caller_id=owner_id, key=_key(picture_id)).exists():
        raise NotTaken("deleted")


def _key(picture_id: str) -> str:
    return f"deleted upload {picture_id}"
