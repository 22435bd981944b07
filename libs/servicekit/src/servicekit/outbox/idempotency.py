"""Implements the header `Idempotency-Key`, so that the retry of a POST or PATCH does nothing a second time.

A key is committed together with its object. Each caller has its own keys, and the outbox's worker deletes them after a day.
"""

import hashlib
import re
from collections.abc import Callable
from typing import Any, TypeVar

from drf_spectacular.utils import OpenApiParameter
from rest_framework.request import Request

from servicekit.db import plain_sql
from servicekit.outbox import databases
from servicekit.outbox.models import IdempotencyKey
from servicekit.rest.problems import IDEMPOTENCY_HEADER, BadInput, FieldConflict

T = TypeVar("T")
_SHAPE = re.compile(r"[\x21-\x7e]{1,255}")  # Visible ASCII characters.
PARAMETER = OpenApiParameter(
    IDEMPOTENCY_HEADER,
    str,
    OpenApiParameter.HEADER,
    description=(
        "Any unique text. For a day, a request that is repeated with the same key creates and changes nothing, and returns the "
        "object as it is now. A repeated POST whose object has been deleted gets 409, with the code `deleted` in `errors`."
    ),
    pattern=f"^{_SHAPE.pattern}$",
)


def key_of(request: Request) -> str | None:
    """Return the request's idempotency key, or None if it has none. Raises BadInput if the key is malformed."""
    key: str | None = request.headers.get(IDEMPOTENCY_HEADER)
    if key is not None and not _SHAPE.fullmatch(key):
        raise BadInput(IDEMPOTENCY_HEADER, "1 to 255 visible ASCII characters are needed")
    return key


def claim(
    key: str | None,
    *,
    caller_id: int,
    new_id: int,
    given: tuple[Any, ...],
    find: Callable[[int], T | None],
    using: str | None = None,
) -> T | None:
    """Reserve the key for the object `new_id`, or return the object that an earlier request with this key has created.

    If it returns None, the caller must create the object with the id `new_id`. `given` is the request's data, and `find` loads an
    object by its id. `using` is the database's alias. Call it inside the transaction: a concurrent request with the same key then
    waits here until the first one has ended.

    Raises FieldConflict if the key was used before with other data than `given`, or if its object has been deleted.
    """
    if key is None:
        return None
    alias = databases.of_transaction(using, "a key is claimed", is_needed=False)
    # Unlike the ORM, plain SQL tells whether the row is new. That saves the first request a query under SQLite's write lock.
    sql = """INSERT INTO idempotency_key (caller_id, key, digest, created_id, created_at) VALUES (%s, %s, %s, %s, %s)
        ON CONFLICT DO NOTHING"""
    if plain_sql.execute(sql, caller_id, key, _digest(given), new_id, plain_sql.current_time(alias), using=alias):
        return None
    stored_row = IdempotencyKey.objects.using(alias).select_for_update().get(caller_id=caller_id, key=key)
    if stored_row.created_id == new_id:
        return None
    return _object_of(stored_row, given, find)


def find_earlier(key: str | None, *, caller_id: int, given: tuple[Any, ...], find: Callable[[int], T | None]) -> T | None:
    """Return the object that an earlier request with this key has created, or None. Raises like `claim`, but reserves nothing."""
    if key is None:
        return None
    stored_row = IdempotencyKey.objects.filter(caller_id=caller_id, key=key).first()
    return None if stored_row is None else _object_of(stored_row, given, find)


def claim_edit(key: str | None, *, caller_id: int, object_id: int, given: tuple[Any, ...]) -> bool:
    """Reserve the key for an edit of an object. Return False if an earlier request with this key has made the edit.

    Call it inside the edit's transaction. Raises FieldConflict if the key was used for another edit of this object.
    """
    if key is None:
        return True
    values = {"digest": _digest(given), "created_id": object_id}
    stored_row, is_new = IdempotencyKey.objects.get_or_create(caller_id=caller_id, key=_edit_key(object_id, key), defaults=values)
    _require_same_data(stored_row, given)
    return is_new


def is_edit_saved(key: str | None, *, caller_id: int, object_id: int, given: tuple[Any, ...]) -> bool:
    """Return whether an earlier request with this key has made the edit. Raises like `claim_edit`, but reserves nothing."""
    if key is None:
        return False
    stored_row = IdempotencyKey.objects.filter(caller_id=caller_id, key=_edit_key(object_id, key)).first()
    if stored_row is not None:
        _require_same_data(stored_row, given)
    return stored_row is not None


def _edit_key(object_id: int, key: str) -> str:
    # A client's key has no space, so this cannot collide with the key of the POST that created the object.
    return f"edit {_digest((object_id, key))}"


def _object_of(stored_row: IdempotencyKey, given: tuple[Any, ...], find: Callable[[int], T | None]) -> T:
    _require_same_data(stored_row, given)
    earlier_object = find(stored_row.created_id)
    if earlier_object is None:
        problem = f"the first request with this key created {stored_row.created_id}, which has been deleted; do not retry"
        raise FieldConflict(IDEMPOTENCY_HEADER, problem, "deleted")
    return earlier_object


def _require_same_data(stored_row: IdempotencyKey, given: tuple[Any, ...]) -> None:
    # A purge of deleted data empties digests. An empty one matches any data.
    if stored_row.digest not in (_digest(given), ""):
        raise FieldConflict(IDEMPOTENCY_HEADER, "this key was sent with another request; use a new one", "reused")


def _digest(values: tuple[Any, ...]) -> str:
    return hashlib.sha256(repr(values).encode()).hexdigest()
