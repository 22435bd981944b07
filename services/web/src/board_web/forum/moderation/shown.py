"""Signs the text shown in a report form, so that the form can carry it in a hidden field.

The report then stores what the member saw, even if the author edits or deletes it while the member fills in the form.
"""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from board_events.fields import COMMENT_TEXTS, POST_TEXTS
from django.core import signing

from board_web.accounts.models import User
from board_web.forum.moderation.models import Kind
from board_web.shared.clients.board import Json

FIELD = "shown"
# An older form reports the current text, so that a page left open cannot bring back what was erased long ago.
MAX_AGE = timedelta(hours=1)
_FIELDS = (*POST_TEXTS, *COMMENT_TEXTS, "writer_id", "created_at", "article_id", "article_writer_id", "read_at")


def sign(subject: Mapping[str, Any], user: User, kind: Kind, subject_id: int) -> str:
    kept = {name: subject[name] for name in _FIELDS if name in subject}
    return signing.dumps(kept, salt=_salt(user, kind, subject_id), compress=True)


def read(signed: str, user: User, kind: Kind, subject_id: int) -> Json | None:
    """Return the signed text, or None if it is missing, altered, too old, or was signed for another member or subject."""
    try:
        return dict(signing.loads(signed, salt=_salt(user, kind, subject_id), max_age=MAX_AGE))
    except signing.BadSignature:
        return None


def _salt(user: User, kind: Kind, subject_id: int) -> str:
    return f"report {user.id} {kind} {subject_id}"
