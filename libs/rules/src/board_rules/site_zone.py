"""Tells other services the site's time zone, which staff choose on web's pages. Web keeps a copy in Valkey (ADR 0144)."""

from functools import cache
from zoneinfo import ZoneInfo

from django.conf import settings
from redis import Redis, RedisError
from servicekit.rest.problems import Unavailable
from servicekit.runtime.valkey import client_for
from servicekit.runtime.valkey_errors import raise_unless_outage

from board_rules.valkey_names import TIME_ZONE

TIMEOUT_SECONDS = 1.0


@cache
def _client(url: str) -> Redis:
    return client_for(url, TIMEOUT_SECONDS, decode_responses=True)


def announce(name: str) -> None:
    """Store the zone's name. Raises RedisError if that fails."""
    client = _client(settings.VALKEY_URL)
    if client.get(TIME_ZONE) != name:  # Valkey would append even an unchanged value to its append-only file.
        client.set(TIME_ZONE, name)


class Announced:
    """The zone that this process has last read. It stays if Valkey is emptied, until web stores the zone again."""

    zone: ZoneInfo | None = None

    def read(self) -> ZoneInfo | None:
        """Return the zone, or None if web has not announced one yet. Raises Unavailable in an outage."""
        try:
            name = _client(settings.VALKEY_URL).get(TIME_ZONE)
        except RedisError as error:
            raise_unless_outage(error)
            raise Unavailable(f"valkey: {error}") from error
        if isinstance(name, str):
            self.zone = ZoneInfo(name)
        return self.zone


announced = Announced()
