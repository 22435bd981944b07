"""Implements the header `Idempotency-Key`, so that a client can retry a POST without creating a second object.

A key is committed together with its object. Each caller has its own keys, and the outbox's worker deletes them after a day.
"""

import hashlib
import re
from collections.abc import Callable
from typing import Any, TypeVar

from drf_spectacular.utils import OpenApiParameter
from rest_framework.request import Request

from servicekit.outbox import databases
from servicekit.outbox.models import IdempotencyKey
from servicekit.rest.problems import IDEMPOTENCY_HEADER, BadInput, FieldConflict

T = TypeVar("T")
_SHAPE = re.compile(r"[\x21-\x7e]{1,255}")  # Visible ASCII characters.
PARAMETER = OpenApiParameter(
    IDEMPOTENCY_HEADER,
    str,
    OpenApiParameter.HEADER,
    description="Any unique text. A request that is repeated with the same key creates nothing new.",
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

    Raises FieldConflict if the key was used before with other data than `given`.
    """
    if key is None:
        return None
    digest = hashlib.sha256(repr(given).encode()).hexdigest()
    row = IdempotencyKey(caller_id=caller_id, key=key, digest=digest, created_id=new_id)
    keys = IdempotencyKey.objects.using(databases.of_transaction(using, "a key is claimed", is_needed=False))
    # Insert the key unless it exists, and then lock whichever row is there. Its `created_id` tells which request came first.
    keys.bulk_create([row], ignore_conflicts=True)
    stored_row = keys.select_for_update().get(caller_id=caller_id, key=key)
    if stored_row.created_id == new_id:
        return None
    earlier_object = find(stored_row.created_id)
    if earlier_object is None:
        # The object was deleted since; the key now refers to the new one.
        stored_row.digest, stored_row.created_id = digest, new_id
        stored_row.save(using=keys.db)
    elif stored_row.digest not in (digest, ""):  # A purge of deleted data empties digests. An empty one matches any data.
        raise FieldConflict(IDEMPOTENCY_HEADER, "this key was sent with another request; use a new one", "reused")
    return earlier_object
