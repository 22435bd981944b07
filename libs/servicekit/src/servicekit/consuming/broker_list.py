"""Notices that a librdkafka client has forgotten all brokers, after which it never connects again and reports no error.

While the last broker of Apache Kafka shuts down, its Metadata responses can list topics but no broker. librdkafka then drops
every broker, and does not always return to the bootstrap servers (its issue 5301). Only the client's statistics show that state.
"""

import json
from collections.abc import Mapping
from typing import Any

STATISTICS_INTERVAL_MS = 5000
# The other sources are "logical" and "internal", whose entries have no address of their own.
_SOURCES_WITH_ADDRESS = ("configured", "learned")


class BrokerList:
    """Follows the statistics of a client with these settings of librdkafka. A `stats_cb` among them is still called."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self.is_empty = False
        self._interval_ms = int(settings.get("statistics.interval.ms", 0)) or STATISTICS_INTERVAL_MS
        self._users_callback = settings.get("stats_cb")

    def settings(self) -> dict[str, Any]:
        """Return the settings that the client needs in addition."""
        return {"statistics.interval.ms": self._interval_ms, "stats_cb": self._on_statistics}

    def _on_statistics(self, text: str) -> None:
        brokers = json.loads(text)["brokers"].values()
        self.is_empty = not any(broker["source"] in _SOURCES_WITH_ADDRESS for broker in brokers)
        if self._users_callback is not None:
            self._users_callback(text)
