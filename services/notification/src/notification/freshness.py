"""Keeps in Valkey when the consumers were last at the end of each partition, so that the API knows whether it lags.

The heartbeat of `badges` is too coarse for that: it outlives a frozen worker, and tolerates a few records that never get applied.
"""

from collections.abc import Mapping

from board_events.topics import ARTICLE_TOPIC, COMMENT_TOPIC, PARTITIONS
from board_rules.reading import lag
from redis import RedisError
from servicekit.consuming.positions import Partition
from servicekit.projections.reads import now_ms
from servicekit.runtime.valkey_errors import raise_unless_outage

from notification import badges
from notification.valkey_names import ENDS

EXPIRY_SECONDS = 60
_REQUIRED_FIELDS = {f"{topic}:{number}".encode() for topic in (ARTICLE_TOPIC, COMMENT_TOPIC) for number in range(PARTITIONS)}


def store_ends(ends_ms: Mapping[Partition, int]) -> None:
    """Raises RedisError if Valkey fails."""
    if ends_ms:
        with badges.valkey().pipeline() as pipeline:
            pipeline.hset(ENDS, mapping={f"{topic}:{number}": at_ms for (topic, number), at_ms in ends_ms.items()})
            pipeline.expire(ENDS, EXPIRY_SECONDS)
            pipeline.execute()


class Freshness:
    """Reads the times. The oldest is cached while it is recent enough, so most requests need no call to Valkey."""

    def __init__(self) -> None:
        self._caught_up_ms = 0

    def is_behind(self) -> bool:
        """Whether a consumer or the relay of a text's owner lags, or is not known to be current."""
        if self._cached_lag_ms() > lag.BEHIND_MS:
            self._caught_up_ms = _oldest_end_ms()
        return lag.is_behind(self._cached_lag_ms(), lag.ARTICLE_SERVICE, lag.COMMENT_SERVICE)

    def lag_ms(self) -> int:
        """Read how long ago the consumers were last at the end of every partition."""
        self._caught_up_ms = _oldest_end_ms()
        return self._cached_lag_ms()

    def _cached_lag_ms(self) -> int:
        # `abs` keeps a clock that was set back from making the consumers look current.
        return abs(now_ms() - self._caught_up_ms)


def _oldest_end_ms() -> int:
    """Return 0 unless the time of every partition is known."""
    try:
        ends_ms = badges.valkey().hgetall(ENDS)
    except RedisError as error:
        raise_unless_outage(error)
        return 0
    return min(map(int, ends_ms.values())) if ends_ms.keys() >= _REQUIRED_FIELDS else 0


freshness = Freshness()
