"""The settings with which a librdkafka client gives up on a broker that hangs or is cut off (docs/adr/0118).

Such a broker closes no connection, so only a timeout reveals it. librdkafka's default is a minute, although the cluster has
elected other leaders after about ten seconds.
"""

from collections.abc import Mapping
from typing import Any

# How long a broker may take to respond, beyond the time for which a Fetch lets it wait.
RESPONSE_TIMEOUT_MS = 5000
# An idle client has no request that could time out, and learns of new leaders only by asking.
METADATA_REFRESH_MS = 5000
# This includes TLS and the login, so it is longer than the timeout of one request.
CONNECTION_TIMEOUT_MS = 10_000


def with_failover(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings of a librdkafka client, with short timeouts added where `settings` has none.

    A producer should be idempotent, because it sends a batch again after a timeout. An admin client's operations get the same
    short timeout, so do not use this for one that changes the cluster.
    """
    # A broker responds in order, so any request of a consumer may have to wait for the Fetch before it.
    fetch_wait = str(settings.get("fetch.wait.max.ms", 0)).strip()
    return {
        # librdkafka itself reports a wait that is not a number.
        "socket.timeout.ms": min(300_000, RESPONSE_TIMEOUT_MS + (int(fetch_wait) if fetch_wait.isdecimal() else 0)),
        "socket.connection.setup.timeout.ms": CONNECTION_TIMEOUT_MS,
        "topic.metadata.refresh.interval.ms": METADATA_REFRESH_MS,
        **settings,
    }
