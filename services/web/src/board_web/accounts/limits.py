"""Rate limits on log-ins, sign-ups, mail, downloads and uploads, counted in fixed windows in the database.

Each `count_*` function counts one attempt, and raises TooMany if its limit is reached. A log-in is counted before the password is
checked, so concurrent attempts gain nothing. The lowest limit is per name and network, so an attacker on one network cannot lock
out a user on another.
"""

import math
from dataclasses import dataclass
from datetime import timedelta

from django.db import transaction
from django.db.models import F, Q
from django.utils.crypto import salted_hmac
from servicekit.outbox.publishing import now
from servicekit.rest.identity import CLOCK_SKEW

from board_web.accounts.models import Attempts, User
from board_web.accounts.name_keys import fold
from board_web.base.networks import network_of

LOG_IN_WINDOW = timedelta(minutes=5)
PER_NAME_AND_NETWORK = 10
PER_NAME = 100
PER_NETWORK = 200  # All customers of a mobile provider may share one address.
CODES_PER_WINDOW, CODES_PER_DAY = 5, 30
SIGN_UP_WINDOW = timedelta(hours=1)
SIGN_UPS_PER_NETWORK = 100
HOUR = timedelta(hours=1)
RESET_REQUESTS_PER_NETWORK = 20
MAILS_PER_ADDRESS = 5
DOWNLOADS_PER_ACCOUNT = 10
PICTURES_PER_ACCOUNT = 300


class TooMany(Exception):
    """A rate limit is reached. The next attempt is allowed after `seconds`."""

    def __init__(self, seconds: int) -> None:
        super().__init__(f"too many attempts; try again in {seconds} s")
        self.seconds = seconds


@dataclass(frozen=True)
class LogIn:
    """A counted log-in attempt. `subjects` are the keys of its counters; the first is that of the name and network."""

    subjects: tuple[str, ...]

    def succeeded(self) -> None:
        """Take this attempt off all counters, and reset the counter of this name and network."""
        name_and_network, *others = self.subjects
        Attempts.objects.filter(subject=name_and_network).update(count=0)
        for subject in others:
            Attempts.objects.filter(subject=subject, count__gt=0).update(count=F("count") - 1)


def begin_log_in(name: str, address: str) -> LogIn:
    """Count a log-in attempt. Raises TooMany if a limit is reached."""
    network, name_hash = network_of(address), _digest(fold(name))
    limits = {f"{name_hash} {network}": PER_NAME_AND_NETWORK, f"name:{name_hash}": PER_NAME, f"network:{network}": PER_NETWORK}
    _count(limits, LOG_IN_WINDOW)
    return LogIn(tuple(limits))


def begin_code(secret: str) -> LogIn:
    """Count a guess at the second factor with this key, from any network. A new password does not reset the count."""
    recent, daily = f"code:{_digest(secret)}", f"codes:{_digest(secret)}"
    _count({recent: CODES_PER_WINDOW}, LOG_IN_WINDOW)
    _count({daily: CODES_PER_DAY}, timedelta(days=1))
    return LogIn((recent, daily))


def forget(name: str) -> None:
    """Delete the counters of failed log-ins for this name."""
    name_hash = _digest(fold(name))
    Attempts.objects.filter(Q(subject=f"name:{name_hash}") | Q(subject__startswith=f"{name_hash} ")).delete()


def count_reset_request(address: str) -> None:
    _count({f"reset:{network_of(address)}": RESET_REQUESTS_PER_NETWORK}, HOUR)


def count_mail(user: User) -> None:
    """Count a mail by its recipient's address. Addresses are unconfirmed, so many accounts could name the same victim's."""
    _count({f"mail:{_digest(user.email.lower())}": MAILS_PER_ADDRESS}, HOUR)


def count_download(user: User) -> None:
    _count({f"download:{user.id}": DOWNLOADS_PER_ACCOUNT}, HOUR)


def count_picture(user: User) -> None:
    """Count an uploaded picture. Rejected ones count too, because decoding them costs the same."""
    _count({f"picture:{user.id}": PICTURES_PER_ACCOUNT}, HOUR)


def count_test_mail(most: int) -> None:
    """Allow the whole board `most` test messages an hour."""
    _count({"test-mail": most}, HOUR)


def count_sign_up(address: str) -> None:
    """Sign-ups from the loopback address are exempt, because local users could also run `manage.py tokens`."""
    network = network_of(address)
    if not network.is_loopback:
        _count({f"sign-up:{network}": SIGN_UPS_PER_NETWORK}, SIGN_UP_WINDOW)


@transaction.atomic
def _count(limits: dict[str, int], window: timedelta) -> None:
    """Increment every counter, or none and raise TooMany if one has reached its limit."""
    time = now()
    for subject, limit in limits.items():
        rows = Attempts.objects.filter(subject=subject)
        Attempts.objects.get_or_create(subject=subject, defaults={"count": 0, "ends_at": time + window})
        # Start a new window if the old one has ended, or ends implausibly late because the clock was set back.
        rows.filter(Q(ends_at__lte=time) | Q(ends_at__gt=time + window + CLOCK_SKEW)).update(count=0, ends_at=time + window)
        is_counted = rows.filter(count__lt=limit).update(count=F("count") + 1)
        # If there is no row, it had expired and the background clean-up has just deleted it. The attempt is then allowed.
        full_counter = None if is_counted else rows.first()
        if full_counter is not None:
            raise TooMany(max(1, math.ceil((full_counter.ends_at - time).total_seconds())))


def _digest(text: str) -> str:
    """Hash a name or an address, which must not remain in any file after its account is deleted."""
    return salted_hmac("attempts", text.encode(errors="replace"), algorithm="sha256").hexdigest()[:32]
