"""Notes when the set-up last advanced: the first staff account was made, or a step of the checklist was first saved.

The note is the modification time of a file, so that `board_cli.supervisor.nightly_backups` can read it and make a new backup.
Web offers no older one.
"""

import logging
import time
from pathlib import Path
from typing import Any

from django.conf import settings
from django.contrib.auth import get_user_model
from django.contrib.auth.hashers import UNUSABLE_PASSWORD_PREFIX
from django.db import transaction
from django.db.models import Min, QuerySet

log = logging.getLogger(__name__)
FILE = Path("notes", "set-up")


def renew() -> None:
    """Renew the note after the commit, so that every later backup has the change. In Kubernetes nothing would read it."""
    if settings.DATA_DIRECTORY and not settings.HELM_RELEASE:
        transaction.on_commit(_touch)


def renew_for_first_staff(*, instance: Any, created: bool, update_fields: frozenset[str] | None, **signal: Any) -> None:
    """Handle post_save of a user."""
    may_be_new = created or "is_staff" in (update_fields or ())
    if may_be_new and instance.is_staff and list(_staff().values_list("id", flat=True)[:2]) == [instance.id]:
        renew()


def moment() -> float:
    """Return the Unix time of the set-up, or 0. The oldest staff account stands in for the note of a restored or older board."""
    first_account_at = _staff().aggregate(first=Min("created_at"))["first"]
    moments = [_noted_at(), first_account_at.timestamp() if first_account_at else 0.0]
    # After the clock was set back, no backup could be newer than such a time.
    return max((value for value in moments if value <= time.time()), default=0.0)


def _staff() -> QuerySet[Any]:
    """The passwordless accounts of sample data and scripts do not count."""
    return get_user_model().objects.filter(is_staff=True).exclude(password__startswith=UNUSABLE_PASSWORD_PREFIX)


def _noted_at() -> float:
    try:
        return Path(settings.DATA_DIRECTORY, FILE).stat().st_mtime
    except OSError:
        return 0.0


def _touch() -> None:
    path = Path(settings.DATA_DIRECTORY, FILE)
    try:
        path.parent.mkdir(exist_ok=True)
        path.touch()
    except FileNotFoundError:  # Without a data directory there are no nightly backups.
        return
    except OSError as error:
        log.warning("the set-up cannot be noted, so the next backup waits for the night: %s", error)
