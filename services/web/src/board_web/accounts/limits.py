"""Bounds on guessing passwords, on making accounts, and on reset mail, downloads and pictures: so many attempts in a while.

An attempt to log in is counted before the password is looked at, so many at once are not more than many in a row. Failures for a
name are counted by network first: from one network nobody can keep a person out who logs in from another.
"""

import ipaddress
import math
from dataclasses import dataclass
from datetime import timedelta

from django.db import transaction
from django.db.models import F, Q
from django.utils.crypto import salted_hmac
from servicekit.outbox.publishing import now
from servicekit.rest.identity import CLOCK_SKEW

from board_web.accounts.models import Attempts, User
from board_web.accounts.names import fold

LOG_IN_WINDOW = timedelta(minutes=5)
PER_NAME_AND_NETWORK = 10
PER_NAME = 100
# All customers of a mobile provider may have one address.
PER_NETWORK = 200
SIGN_UP_WINDOW = timedelta(hours=1)
SIGN_UPS_PER_NETWORK = 100
HOUR = timedelta(hours=1)
RESET_REQUESTS_PER_NETWORK = 20
MAILS_PER_ADDRESS = 5
DOWNLOADS_PER_ACCOUNT = 10
PICTURES_PER_ACCOUNT = 300
# A customer of a provider usually has all addresses of such a network.
IPV6_PREFIX = 64


class TooMany(Exception):
    """No further attempt until `seconds` have passed."""

    def __init__(self, seconds: int) -> None:
        super().__init__(f"too many attempts; try again in {seconds} s")
        self.seconds = seconds


@dataclass(frozen=True)
class LogIn:
    """An attempt to log in, which has been counted under these subjects; the first is the name in this network."""

    subjects: tuple[str, ...]

    def succeeded(self) -> None:
        """The right password: the attempt does not count, nor does what was tried for this name in this network before."""
        mine, *others = self.subjects
        Attempts.objects.filter(subject=mine).update(count=0)
        for subject in others:
            Attempts.objects.filter(subject=subject, count__gt=0).update(count=F("count") - 1)


def begin_log_in(name: str, address: str) -> LogIn:
    """Count an attempt. Raises TooMany if a rate limit is reached."""
    network, who = _network(address), _digest(fold(name))
    limits = {f"{who} {network}": PER_NAME_AND_NETWORK, f"name:{who}": PER_NAME, f"network:{network}": PER_NETWORK}
    _count(limits, LOG_IN_WINDOW)
    return LogIn(tuple(limits))


def forget(name: str) -> None:
    """No log-in has failed for this name."""
    who = _digest(fold(name))
    Attempts.objects.filter(Q(subject=f"name:{who}") | Q(subject__startswith=f"{who} ")).delete()


def count_reset_request(address: str) -> None:
    """Raises TooMany if a rate limit is reached."""
    _count({f"reset:{_network(address)}": RESET_REQUESTS_PER_NETWORK}, HOUR)


def count_mail(user: User) -> None:
    """By the address, which nobody has confirmed: it may be a stranger's, in many accounts.

    Raises TooMany if a rate limit is reached.
    """
    _count({f"mail:{_digest(user.email.lower())}": MAILS_PER_ADDRESS}, HOUR)


def count_download(user: User) -> None:
    """Raises TooMany if a rate limit is reached."""
    _count({f"download:{user.id}": DOWNLOADS_PER_ACCOUNT}, HOUR)


def count_picture(user: User) -> None:
    """Also one that is refused: decoding it has cost the same. Raises TooMany if a rate limit is reached."""
    _count({f"picture:{user.id}": PICTURES_PER_ACCOUNT}, HOUR)


def count_test_mail(most: int) -> None:
    """Raises TooMany if the board has sent `most` test messages within an hour."""
    _count({"test-mail": most}, HOUR)


def count_sign_up(address: str) -> None:
    """Raises TooMany if a rate limit is reached.

    The machine itself may fill a board: `manage.py tokens` could do that as well.
    """
    network = _network(address)
    if not network.is_loopback:
        _count({f"sign-up:{network}": SIGN_UPS_PER_NETWORK}, SIGN_UP_WINDOW)


@transaction.atomic
def _count(limits: dict[str, int], window: timedelta) -> None:
    """One more for each subject, or none when one has reached its limit. Raises TooMany if a rate limit is reached."""
    time = now()
    for subject, limit in limits.items():
        rows = Attempts.objects.filter(subject=subject)
        Attempts.objects.get_or_create(subject=subject, defaults={"count": 0, "ends_at": time + window})
        # A window that ends too late began before the clock was set back, and would lock people out for as long.
        rows.filter(Q(ends_at__lte=time) | Q(ends_at__gt=time + window + CLOCK_SKEW)).update(count=0, ends_at=time + window)
        is_counted = rows.filter(count__lt=limit).update(count=F("count") + 1)
        # No row: it had expired, and the sweeper has deleted it since.
        full = None if is_counted else rows.first()
        if full is not None:
            raise TooMany(max(1, math.ceil((full.ends_at - time).total_seconds())))


def _digest(text: str) -> str:
    """In place of a name or an address, which must be in no file once its account is deleted, whoever types it."""
    return salted_hmac("attempts", text.encode(errors="replace"), algorithm="sha256").hexdigest()[:32]


def _network(address: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
    """The visitor's network: of IPv4 a single address. Visitors whose address a proxy does not know share one."""
    try:
        found = ipaddress.ip_address(address)
    except ValueError:
        return ipaddress.ip_network("0.0.0.0")
    if isinstance(found, ipaddress.IPv6Address) and found.ipv4_mapped is None:
        return ipaddress.ip_network((found, IPV6_PREFIX), strict=False)
    return ipaddress.ip_network(getattr(found, "ipv4_mapped", found))
