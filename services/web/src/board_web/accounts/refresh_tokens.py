"""Refresh tokens, with which an app gets new access tokens without storing the password (ADR 0191).

A refresh token is valid only for the account's token generation in which it was issued. So whatever revokes the access tokens
(see `revoking`) also ends it: a new password, a suspension, a change of the second factor, or the loss of staff rights.

A token is either fixed, or rotates (ADR 0191): using it returns its successor, and using it again later ends the log-in, because
two parties must have it then (RFC 9700). Either kind takes one row for each log-in.
"""

import logging
import secrets
from contextlib import suppress
from datetime import timedelta

from django.db.models import F, Q, QuerySet
from django.utils.crypto import salted_hmac
from servicekit.outbox.publishing import now, publish
from servicekit.rest.problems import NotFound

from board_web.accounts import events, standing
from board_web.accounts.models import RefreshToken, User
from board_web.accounts.token_chains import Link

log = logging.getLogger(__name__)
PER_ACCOUNT_MAX = 20
IDLE_DAYS = 90
# For this long after a rotation, the replaced token still works, for a second tab or the retry after a lost response.
GRACE_SECONDS = 60
_RANDOM_BYTES = 32
_LAST_USE_PRECISION = timedelta(minutes=1)  # An app that refreshes in a loop must not cause a write each time.


class InvalidToken(Exception):
    """The refresh token has expired, was revoked, or never existed."""


def of(user: User) -> QuerySet[RefreshToken]:
    """Return the user's valid refresh tokens, the most recently used first."""
    return user.refresh_tokens.filter(_is_valid()).order_by("-last_used_at", "-id")


def issue(user: User, app_name: str = "", *, rotates: bool = False) -> str:
    """Return a new refresh token for a user who has just logged in.

    At PER_ACCOUNT_MAX, it replaces the least recently used one. Raises NotFound if the account is deleted.
    """
    secret = secrets.token_urlsafe(_RANDOM_BYTES)
    token = Link(secret, 0).token if rotates else secret
    # This is read before the account is reloaded, so that a log-in does not survive a concurrent change of the password.
    generation = user.token_generation
    account = User(id=user.id)
    with standing.deciding(account, by=None):  # Opens a transaction, and locks and reloads the account.
        kept_ids = list(of(account).values_list("id", flat=True)[: PER_ACCOUNT_MAX - 1])
        _delete(account, ~Q(id__in=kept_ids))
        account.refresh_tokens.create(
            digest=_digest(token), generation=generation, app_name=app_name, created_at=now(), last_used_at=now()
        )
    return token


def redeem(token: str) -> tuple[User, str | None]:
    """Return the token's owner, and the token to use next time, or None for a fixed one. Raises InvalidToken."""
    link = Link.parse(token)
    if link is None:
        return use(token), None
    stored = _find(token)
    successor = Link(link.secret, _rotate(stored, link.number))
    return stored.user, successor.token


def use(token: str) -> User:
    """Return the owner of a fixed token, and restart its idle time. Raises InvalidToken if it is not a valid one."""
    if Link.parse(token) is not None:
        raise InvalidToken
    stored = _find(token)
    if abs(now() - stored.last_used_at) >= _LAST_USE_PRECISION:  # The difference is negative if the clock was set back.
        RefreshToken.objects.filter(id=stored.id).update(last_used_at=now())
    return stored.user


def log_out(token: str) -> None:
    """End a refresh token at its app's own request. An unknown token is no error, so that a retry succeeds (RFC 7009)."""
    _delete_in_all_accounts(Q(digest=_digest(token)))


def revoke(user: User, token_id: int) -> None:
    """End one of the user's refresh tokens, and the access tokens that a lost phone may still have.

    Access tokens can only be revoked all together, so the user's other apps have to refresh theirs. Raises NotFound if the
    account is deleted.
    """
    with standing.deciding(user, by=None):
        if not of(user).filter(id=token_id).exists():
            return
        _delete(user, Q(id=token_id))
        former_generation = user.token_generation
        standing.revoke_tokens(user)
        user.refresh_tokens.filter(generation=former_generation).update(generation=user.token_generation)


def delete_expired() -> None:
    """Delete the refresh tokens that have been idle for too long, or whose generation was revoked."""
    _delete_in_all_accounts(~_is_valid())


def _find(token: str) -> RefreshToken:
    stored = RefreshToken.objects.select_related("user").filter(_is_valid(), digest=_digest(token)).first()
    if stored is None or not stored.user.is_active:
        raise InvalidToken
    return stored


def _rotate(stored: RefreshToken, number: int) -> int:
    """Return the number of the token that follows token `number`. If that was replaced, end the log-in and raise InvalidToken."""
    # The difference is negative if another replica's clock is ahead.
    is_in_grace = stored.rotation > 0 and abs(now() - stored.last_used_at) < timedelta(seconds=GRACE_SECONDS)
    # The newest token does not rotate during the grace period either, so a slow tab is never two tokens behind.
    if is_in_grace and number in (stored.rotation - 1, stored.rotation):
        return stored.rotation
    if number < stored.rotation:
        log.warning("a replaced refresh token of account %d was used again, so its app is logged out", stored.user_id)
        with suppress(NotFound):
            revoke(stored.user, stored.id)
        raise InvalidToken
    # The number exceeds the stored one after a backup was restored. Of concurrent requests only the first updates the row, and
    # all return the same successor.
    RefreshToken.objects.filter(id=stored.id, rotation__lte=number).update(rotation=number + 1, last_used_at=now())
    return number + 1


def _is_valid() -> Q:
    return Q(generation=F("user__token_generation"), last_used_at__gt=now() - timedelta(days=IDLE_DAYS))


def _delete_in_all_accounts(condition: Q) -> None:
    owner_ids = RefreshToken.objects.filter(condition).values("user_id")
    for user in User.objects.filter(id__in=owner_ids):
        with suppress(NotFound), standing.deciding(user, by=None):
            _delete(user, condition)


def _delete(user: User, condition: Q) -> None:
    """Delete refresh tokens of a locked account. An event tells the purge if there is an app's name to erase from disk."""
    tokens = user.refresh_tokens.filter(condition)
    has_names = tokens.exclude(app_name="").exists()
    tokens.delete()
    if has_names:
        user.version += 1
        user.save(update_fields=["version"])
        publish(events.updated(user))


def _digest(token: str) -> str:
    """Hash a token with the secret key, so that a new key ends it, like a session. With 256 random bits, a fast hash is safe."""
    if link := Link.parse(token):
        # All tokens of a chain find the same row. With another salt, their secret alone is no fixed token.
        return salted_hmac("chain of refresh tokens", link.secret, algorithm="sha256").hexdigest()
    return salted_hmac("refresh token", token, algorithm="sha256").hexdigest()
