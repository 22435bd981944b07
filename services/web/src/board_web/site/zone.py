"""The site's time zone (ADR 0144): the variable BOARD_ZONE if it is set, else the stored choice of staff, else Asia/Seoul."""

import zoneinfo
from functools import cache

from django.conf import settings
from django.utils import timezone


@cache
def names() -> list[str]:
    """Return the zones that staff choose from. Former names are among them, because browsers still report Asia/Calcutta."""
    return sorted(zoneinfo.available_timezones() - {"Factory", "localtime"})


def apply(stored: str) -> None:
    """Make the site's zone Django's default. `timezone.activate` would reach one thread, and none of the worker's."""
    # A restored backup may name a zone that this machine does not know.
    name = stored if stored and not settings.ZONE_IS_FIXED and stored in names() else settings.BOARD_ZONE
    if name != timezone.get_default_timezone_name():
        settings.TIME_ZONE = name
        timezone.get_default_timezone.cache_clear()  # type: ignore[attr-defined]
