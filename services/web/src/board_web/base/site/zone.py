"""The site's time zone (ADR 0144): the variable BOARD_ZONE if it is set, else the stored choice of staff, else Asia/Seoul.

`settings.TIME_ZONE` has its name. Django's `get_current_timezone_name` would call a zone such as Etc/GMT+3 "-03".
"""

import logging
import zoneinfo
from functools import cache

from board_rules import site_zone
from django.conf import settings
from django.utils import timezone
from redis import RedisError
from servicekit.runtime.valkey_errors import log_unless_outage

log = logging.getLogger(__name__)


@cache
def names() -> list[str]:
    """Return the zones that staff choose from. Former names are among them, because browsers still report Asia/Calcutta."""
    return sorted(zoneinfo.available_timezones() - {"Factory", "localtime"})


def apply(stored: str) -> None:
    """Make the site's zone Django's default. `timezone.activate` would reach one thread, and none of the worker's."""
    # A restored backup may name a zone that this machine does not know.
    name = stored if stored and not settings.ZONE_IS_FIXED and stored in names() else settings.BOARD_ZONE
    if name != settings.TIME_ZONE:
        settings.TIME_ZONE = name
        timezone.get_default_timezone.cache_clear()  # type: ignore[attr-defined]


def announce() -> bool:
    """Tell the other services the zone that `apply` has set. Return False if that fails. Other parts report an outage."""
    try:
        site_zone.announce(settings.TIME_ZONE)
    except RedisError as error:
        log_unless_outage(log, "Valkey has refused the time zone", error)
        return False
    return True
