"""The second factor: codes from an authenticator app (TOTP, RFC 6238), and recovery codes. Each code works once (ADR 0142)."""

import base64
import hashlib
import secrets
import unicodedata
from contextlib import suppress

import pyotp
from cryptography.fernet import Fernet, InvalidToken
from django.db.models import F, Value
from django.db.models.functions import Replace
from django.utils.crypto import salted_hmac
from pyotp.exceptions import OTPVerificationError
from servicekit.outbox.publishing import now, unit_of_work

from board_web.accounts import limits, standing
from board_web.accounts.models import SecondFactor, User

CODE_MAX, RECOVERY_CODES = 64, 10


class WrongCode(Exception):
    """The user has a second factor, and its code is missing, wrong or used."""


def of(user: User) -> SecondFactor | None:
    return SecondFactor.objects.filter(user=user).first()


def new_secret() -> str:
    """Return a new TOTP key, encrypted for the session and the database."""
    return _cipher().encrypt(pyotp.random_base32().encode()).decode()


def totp(secret: str) -> pyotp.TOTP:
    return pyotp.TOTP(_cipher().decrypt(secret).decode())


def turn_on(user: User, secret: str, code: str) -> list[str]:
    """Store the key, end the user's sessions and tokens, and return the recovery codes, or none if `code` is wrong."""
    # With 80 random bits, a recovery code needs no slow hash.
    codes = ["-".join(secrets.token_hex(2) for _ in range(5)) for _ in range(RECOVERY_CODES)]
    row = {"secret": secret, "last_step": _step(secret, code), "recovery_hashes": " ".join(map(_digest, codes))}
    with standing.deciding(user, by=user):  # Locks the account, and checks that it is staff.
        if not row["last_step"] or not SecondFactor.objects.get_or_create(user=user, defaults=row)[1]:
            return []
        _log_out(user)
    return codes


def turn_off(user: User) -> None:
    """Remove the second factor, and end the sessions and tokens, which a lost phone may have."""
    with unit_of_work():
        SecondFactor.objects.filter(user=user).delete()
        _log_out(user)


def verify(user: User, code: str) -> None:
    """Use up the code, if the user has a second factor. Raises WrongCode or limits.TooMany. Call it outside a transaction."""
    if (factor := of(user)) is None:
        return
    if not code:  # This is no guess, so it is not counted.
        raise WrongCode
    attempt = limits.begin_code(factor.secret)
    row, step, digest = SecondFactor.objects.filter(user=user), _step(factor.secret, code), _digest(code)
    without = Replace("recovery_hashes", Value(digest))
    # Both updates are conditional, so only one of two concurrent uses of a code succeeds.
    is_new = row.filter(last_step__lt=step).update(last_step=step)
    if not is_new and not row.filter(recovery_hashes__contains=digest).update(recovery_hashes=without):
        raise WrongCode
    attempt.succeeded()


def _log_out(user: User) -> None:
    User.objects.filter(id=user.id).update(session_generation=F("session_generation") + 1)
    user.refresh_from_db(fields=["session_generation"])
    standing.revoke_tokens(user)


def _step(secret: str, code: str) -> int:
    """Return the 30-second time step of this code, or 0 if it is wrong. The phone's clock may be one step off."""
    with suppress(OTPVerificationError, InvalidToken):  # If the board's keys were lost, only recovery codes work.
        return totp(secret).verify_and_get_timecode(_normalized(code), for_time=now(), valid_window=1)
    return 0


def _normalized(code: str) -> str:
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKC", code))).lower()


def _digest(code: str) -> str:
    return hashlib.sha256(_normalized(code).encode()).hexdigest()


def _cipher() -> Fernet:
    return Fernet(base64.urlsafe_b64encode(salted_hmac("second factor", "", algorithm="sha256").digest()))
