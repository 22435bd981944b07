"""`Idempotency-Key`: a POST that is sent again creates nothing again.

The key is a row in the transaction that creates something, so one never exists without the other. Keys are kept for a day
(the relay removes them), and are separate for each caller.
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
_SHAPE = re.compile(r"[\x21-\x7e]{1,255}")
PARAMETER = OpenApiParameter(
    IDEMPOTENCY_HEADER,
    str,
    OpenApiParameter.HEADER,
    description="Any unique text. A request that is repeated with the same key creates nothing new.",
    pattern=f"^{_SHAPE.pattern}$",
)


def key_of(request: Request) -> str | None:
    """The request's key; None without one. BadInput."""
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
    """The object that the same request has created before, if `find` still finds it; else None: create `new_id`.

    Call it inside the unit of work; a concurrent request with the same key waits here until the other has ended.
    FieldConflict when the key was used with other data than `given`. `using`: as for `publish`.
    """
    if key is None:
        return None
    digest = hashlib.sha256(repr(given).encode()).hexdigest()
    row = IdempotencyKey(caller_id=caller_id, key=key, digest=digest, created_id=new_id)
    keys = IdempotencyKey.objects.using(databases.of_transaction(using, "a key is claimed", is_needed=False))
    keys.bulk_create([row], ignore_conflicts=True)
    known = keys.select_for_update().get(caller_id=caller_id, key=key)
    if known.created_id == new_id:
        return None
    before = find(known.created_id)
    if before is None:
        # The object was deleted since; the key now refers to the new one.
        known.digest, known.created_id = digest, new_id
        known.save(using=keys.db)
    elif known.digest not in (digest, ""):  # a purge empties it
        raise FieldConflict(IDEMPOTENCY_HEADER, "this key was sent with another request; use a new one", "reused")
    return before
