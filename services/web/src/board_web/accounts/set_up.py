"""The one-time set-up link that creates a board's first staff account (ADR 0046).

Invariant: the single `SetUp` row (key `only=1`) is deleted as soon as a user with a password is staff, so no link works later.
"""

import hashlib
import secrets
from datetime import timedelta
from typing import Any

from django.contrib.auth.hashers import UNUSABLE_PASSWORD_PREFIX
from django.db import connection
from django.db.models import QuerySet
from django.urls import reverse
from servicekit.outbox.publishing import now, unit_of_work

from board_web.accounts.models import SetUp, User

LIFETIME = timedelta(hours=24)  # The commands' output and the set-up page state this duration; change them together.
KEY_BYTES = 16


class InvalidLink(Exception):
    """The link was used or replaced, has expired, or never existed."""


def has_staff() -> bool:
    """Return whether any staff can log in. The passwordless accounts of sample data and scripts do not count."""
    return User.objects.filter(is_staff=True).exclude(password__startswith=UNUSABLE_PASSWORD_PREFIX).exists()


def new_link() -> str | None:
    """Create a link that replaces the previous one and return its path, or return None if the board has staff."""
    key = secrets.token_hex(KEY_BYTES)
    with unit_of_work():
        if has_staff():
            return None
        SetUp.objects.update_or_create(only=1, defaults={"digest": digest_of(key), "expires_at": now() + LIFETIME})
    return reverse("pages:set-up", query={"key": key})


def digest_of(key: str) -> str:
    """Hash the secret of a link. A fast hash is enough, because nobody can guess 128 random bits."""
    return hashlib.sha256(key.encode(errors="replace")).hexdigest()


def is_valid(digest: str) -> bool:
    return _unexpired(digest).exists() and not has_staff()


def use_up(digest: str) -> None:
    """Consume the link in the transaction that creates the account. Raises InvalidLink, also if a concurrent use wins."""
    if not _unexpired(digest).delete()[0] or has_staff():
        raise InvalidLink


def _unexpired(digest: str) -> QuerySet[SetUp]:
    return SetUp.objects.filter(digest=digest, expires_at__gt=now())


def end_restored_link() -> None:
    """Delete the link of a restored backup, because it may have been used since. An old backup does not have the table."""
    if SetUp._meta.db_table in connection.introspection.table_names():
        SetUp.objects.all().delete()


def end_if_staff(*, instance: User, **signal: Any) -> None:
    """post_save handler: invalidate the link when a user becomes staff in another way, such as by `manage.py staff`."""
    if instance.is_staff and instance.has_usable_password():
        SetUp.objects.all().delete()
