"""A background worker component that removes the pictures, comments, likes, votes and posts of deleted accounts.

A round (one pass over a user's data) removes whatever the services still have, so it can be interrupted and repeated. Rounds
repeat at doubling intervals until the user's last token has expired. That catches writes that were in flight when the account was
deleted, or that a service accepted before it learned of the revocation.
"""

import logging
import threading
from collections.abc import Iterator
from datetime import timedelta
from http import HTTPStatus

from django.conf import settings
from django.contrib.auth import SESSION_KEY
from django.contrib.sessions.models import Session
from django.db.models import Q
from servicekit.db import plain_sql
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.publishing import now, unit_of_work
from servicekit.rest.problems import Unavailable

from board_web.accounts import revoking
from board_web.accounts.models import Departure, User
from board_web.club.importing.claims import hand_over
from board_web.club.importing.models import Author
from board_web.club.personal import export_files
from board_web.forum.pictures.removing import remove_files_of
from board_web.kafka.learn.models import Choice, Result
from board_web.shared.clients import writings
from board_web.shared.clients.http import Refused, ask

log = logging.getLogger(__name__)
POLL_SECONDS = 1.0
PAUSE = timedelta(seconds=5)  # The pause after a failure, and between the first two rounds.
WARN_AFTER = timedelta(minutes=10)  # If the first round has not succeeded after this time, the operator is warned.
_ANY_ROUND_LEFT = f"SELECT 1 FROM {Departure._meta.db_table} WHERE due_at IS NOT NULL LIMIT 1"  # noqa: S608 - a model's table


class AccountEraser(LeaderPeriodic):
    """Processes the deleted accounts (`Departure` rows) that are due, oldest first."""

    name = "departures"

    def __init__(self) -> None:
        super().__init__(POLL_SECONDS)
        # Maps the id of each user whose round fails to the warning for the operator, or None if it is too early for one.
        self._failing: dict[int, str | None] = {}
        self._has_rounds_left = False

    def needs_polling(self) -> bool:
        return self._has_rounds_left

    def run_once(self, stop: threading.Event) -> None:
        self._has_rounds_left = bool(plain_sql.rows(_ANY_ROUND_LEFT))  # There is rarely work, so a cheap raw query comes first.
        if self._has_rounds_left:
            self.erase_due(stop)

    def erase_due(self, stop: threading.Event) -> None:
        """Run one round for each deleted account that is due."""
        # A deletion in the future, or a retry more than PAUSE ahead, means that the clock was set back. Treat such a row as due.
        is_clock_set_back = Q(left_at__gt=now()) | Q(is_done=False, due_at__gt=now() + PAUSE)
        for departure in Departure.objects.filter(Q(due_at__lte=now()) | is_clock_set_back, due_at__isnull=False).order_by(
            "due_at"
        ):
            departure.left_at = min(departure.left_at, now())
            age = now() - departure.left_at
            try:
                if any(stop.is_set() for _ in _round(departure)):  # Runs the round, and checks for a shutdown after each step.
                    return
            except (Refused, Unavailable, OSError) as error:
                text = f"what user {departure.user_id} wrote may not all be removed yet, will retry: {error}"
                if departure.user_id not in self._failing:
                    log.warning(text)
                self._failing[departure.user_id] = text if age > WARN_AFTER and not departure.is_done else None
                departure.due_at = now() + PAUSE
            else:
                self._failing.pop(departure.user_id, None)
                departure.is_done = True  # At least one round has succeeded.
                # Waiting for `age` doubles the interval. Once every token has expired, None ends the rounds.
                departure.due_at = now() + max(age, PAUSE) if age <= revoking.LIFETIME_MAX else None
            departure.save()

    def warning(self) -> str | None:
        if self.has_handed_over:  # Another worker process is the leader now.
            return None
        return next(filter(None, list(self._failing.values())), None)


def _round(departure: Departure) -> Iterator[None]:
    """Remove the user's data, yielding after each step. Raises Refused, Unavailable or OSError if a step fails."""
    for author in Author.objects.filter(member_id=departure.user_id):  # Imported texts may not all be the user's yet.
        yield from hand_over(author, departure.user_id)
        # A running import may add more texts, and only this row says that they have to be removed too.
        with unit_of_work():
            Author.objects.filter(pk=author.pk, is_importing=False, due_at=None).delete()
    with unit_of_work():  # A request in flight, or a deletion by release 1.4.0, may have left progress in the lessons.
        Choice.objects.filter(user_id=departure.user_id).delete()
        Result.objects.filter(user_id=departure.user_id).delete()
    remove_files_of(departure.user_id)
    export_files.remove_strays()  # Deletes the user's data export, whose row is gone.
    # The account's row is gone, so an unsaved stand-in signs the requests, with a token generation that is not revoked.
    user = User(id=departure.user_id, name="-", token_generation=revoking.generation_of(departure.user_id))
    # Comments go first, so any left are other members'. A post with such comments stays, and loses only its title and text.
    for step in writings.remove_in_batches(("comments", "likes", "votes"), user.id, by=user):
        for error in step.errors.values():
            raise error
        if step.has_more:
            yield
    for page in writings.articles(user):
        for article in page:
            _remove_article(user, article["id"])
            yield
    if not departure.is_done:  # Only until one round has succeeded.
        _delete_sessions(user)


def _remove_article(user: User, article_id: str) -> None:
    url = f"{settings.ARTICLE_URL}/v1/articles/{article_id}/text"
    try:
        ask("DELETE", url, user=user, query={"keep": "if_commented"})
    except Refused as refusal:
        if refusal.status != HTTPStatus.NOT_FOUND:  # A 404 is fine: staff have deleted the post meanwhile.
            raise


def _delete_sessions(user: User) -> None:
    """Delete the user's sessions. They are already invalid, but their rows hold the titles of recent posts."""
    keys = [session.pk for session in Session.objects.iterator() if session.get_decoded().get(SESSION_KEY) == str(user.id)]
    for key in keys:
        Session.objects.filter(pk=key).delete()


def make_account_eraser() -> AccountEraser:
    return AccountEraser()
