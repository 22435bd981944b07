"""The session engine: Django's database sessions, loaded with plain SQL. Nothing is cached, so a log-out holds at once."""

from django.contrib.sessions.backends import db
from django.contrib.sessions.base_session import AbstractBaseSession
from django.utils import timezone

from board_web.base.fast_rows import instance_by_pk


class SessionStore(db.SessionStore):
    """The name of this class is a part of each session's signature, so another name would log everybody out."""

    def _get_session_from_db(self) -> AbstractBaseSession | None:
        session = instance_by_pk(self.model, self.session_key)
        if session is not None and session.expire_date > timezone.now():
            return session
        self._session_key = None  # As in Django, a key that is unknown or has expired is never used for a new session.
        return None
