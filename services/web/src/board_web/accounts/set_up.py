"""The link that creates a board's first staff account (ADR 0124).

Invariant: the row of `SetUp` is deleted as soon as somebody who can log in is staff, so no link outlives that moment.
"""

import hashlib
import secrets
from datetime import timedelta
from typing import Any

from django.contrib.auth.hashers import UNUSABLE_PASSWORD_PREFIX
from django.db.models import QuerySet
from django.urls import reverse
from servicekit.outbox.publishing import now, unit_of_work

from board_web.accounts.models import SetUp, User

# The commands and the page name this time.
LIFETIME = timedelta(hours=24)
KEY_BYTES = 16


class InvalidLink(Exception):
    """The link was used or replaced, has expired, or never existed."""


def has_staff() -> bool:
    """The accounts of seeds and scripts do not count, because nobody can log in to them."""
    return User.objects.filter(is_staff=True).exclude(password__startswith=UNUSABLE_PASSWORD_PREFIX).exists()


def new_link() -> str | None:
    """The path of a link that replaces the earlier one, and cannot be read again. None on a board that has staff."""
    key = secrets.token_hex(KEY_BYTES)
    with unit_of_work():
        if has_staff():
            return None
        SetUp.objects.update_or_create(only=1, defaults={"digest": digest_of(key), "expires_at": now() + LIFETIME})
    return reverse("pages:set-up", query={"key": key})


def digest_of(key: str) -> str:
    """A fast hash is enough: nobody guesses 128 random bits."""
    return hashlib.sha256(key.encode(errors="replace")).hexdigest()


def is_valid(digest: str) -> bool:
    return _unexpired(digest).exists() and not has_staff()


def use_up(digest: str) -> None:
    """Call it in the transaction that makes the account. Of two at the same time, only one deletes the row.

    Raises InvalidLink if the link does not work.
    """
    if not _unexpired(digest).delete()[0] or has_staff():
        raise InvalidLink


def _unexpired(digest: str) -> QuerySet[SetUp]:
    return SetUp.objects.filter(digest=digest, expires_at__gt=now())


def end_if_staff(*, instance: User, **signal: Any) -> None:
    """After an account is saved: there are other ways to become staff, such as the command `staff`."""
    if instance.is_staff and instance.has_usable_password():
        SetUp.objects.all().delete()
