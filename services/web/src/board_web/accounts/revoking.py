"""Revokes a user's tokens: it stores the revocation, and publishes the list in Valkey for all services (ADR 0020).

Every token carries its user's generation, a counter. A revocation increments it, which invalidates all tokens with a lower one.
The database is the source of truth. The list is written ("announced") after each revocation, and the background worker rewrites
it whenever it differs, as after Valkey was down, emptied or restored.
"""

import logging
import threading
from datetime import timedelta
from functools import partial

from django.db import DatabaseError, InterfaceError, connection, transaction
from django.db.models import F
from redis import RedisError
from servicekit.db import plain_sql
from servicekit.outbox.changes import changes
from servicekit.outbox.publishing import now, unit_of_work
from servicekit.rest import revocations
from servicekit.rest.identity import CLOCK_SKEW
from servicekit.runtime import change_feed
from servicekit.runtime.outages import is_permanent, log_failure
from servicekit.worker.periodic import Periodic

from board_web.accounts.models import Revocation, User

log = logging.getLogger(__name__)
LIFETIME_MAX = timedelta(days=7)  # The longest lifetime of any token.


def revoke_tokens(user: User) -> None:
    """Revoke all of the user's current access and refresh tokens. Tokens signed for `user` afterwards are valid.

    When deleting an account, call this in the same transaction. The revocation outlives the account.
    """
    with unit_of_work():
        if not User.objects.filter(id=user.id).update(token_generation=F("token_generation") + 1):
            return
        user.refresh_from_db(fields=["token_generation"])
        Revocation.objects.update_or_create(user_id=user.id, defaults={"generation": user.token_generation, "revoked_at": now()})
        transaction.on_commit(_announce_at_once, robust=True)  # If this fails, the worker publishes the list later.
        transaction.on_commit(partial(changes.invalidate, change_feed.of_member(user.id)))


def generation_of(user_id: int) -> int:
    """Return the generation to put into a new token. It is read from the revocations, because the user may have no account."""
    return Revocation.objects.filter(user_id=user_id).values_list("generation", flat=True).first() or 0


def forget_expired() -> None:
    """Delete the revocations whose tokens have all expired."""
    Revocation.objects.filter(revoked_at__lt=now() - LIFETIME_MAX - 2 * CLOCK_SKEW).delete()


def announce() -> None:
    """Copy the revocations from the database to Valkey. Raises DatabaseError or RedisError if either fails."""
    revocations.announce(_stored_list())


def load_if_unknown() -> None:
    """If Valkey has not given this process of web the list, take it from the database, and offer it to the other services."""
    try:
        revocations.known.fall_back_on(_stored_list)
        if revocations.known.is_in_doubt:
            announce()
    except RedisError as error:
        log_failure(log, error, "failed to store the revoked tokens in Valkey, which the worker will do")
    except (DatabaseError, InterfaceError) as error:
        log_failure(log, error, "failed to read the revoked tokens from the database too")
    finally:
        connection.close()


def _stored_list() -> dict[int, int]:
    return dict(plain_sql.rows(f"SELECT user_id, generation FROM {Revocation._meta.db_table}"))  # noqa: S608 - a model's table


def _announce_at_once() -> None:
    try:
        announce()
    except RedisError as error:
        log_failure(log, error, "revoked tokens stay valid until Valkey is back")


class Announcer(Periodic):
    """Periodically synchronizes the list in Valkey with the database."""

    name = "revocations"

    def __init__(self) -> None:
        super().__init__(revocations.INTERVAL_SECONDS)
        self._warning: str | None = None

    def run_once(self, stop: threading.Event) -> None:
        self.check()

    def check(self) -> None:
        try:
            announce()
        except (DatabaseError, InterfaceError, RedisError) as error:
            connection.close()
            if self._warning is None or is_permanent(error):
                log_failure(log, error, "failed to announce the revoked tokens, will retry")
            self._warning = f"the services do not learn of revoked tokens: {error}"
        else:
            self._warning = None

    def warning(self) -> str | None:
        return self._warning


def make_announcer() -> Announcer:
    return Announcer()
