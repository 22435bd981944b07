"""Notices that a librdkafka client has forgotten all brokers, after which it never connects again and reports no error.

While the last broker of Apache Kafka shuts down, its Metadata responses can list topics but no broker. librdkafka then drops
every broker, and does not always return to the bootstrap servers (its issue 5301). Only the client's statistics show that state.
"""

import re
from collections.abc import Mapping
from typing import Any

STATISTICS_INTERVAL_MS = 5000
# The statistics are not always valid JSON, because librdkafka does not escape the client's id in them.
_BROKER_SOURCE = re.compile(r'"source":\s*"(\w+)"')
_SOURCES_WITHOUT_ADDRESS = {"logical", "internal"}
# librdkafka cuts a long client id in the statistics, and confluent-kafka crashes the process if that splits a character.
_CLIENT_ID_BYTES_MAX = 100


class BrokerList:
    """Follows the statistics of a client with these settings of librdkafka. A `stats_cb` among them is still called."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self.is_empty = False
        self._interval_ms = int(settings.get("statistics.interval.ms", 0)) or STATISTICS_INTERVAL_MS
        self._users_callback = settings.get("stats_cb")
        self._client_id = str(settings.get("client.id", ""))

    def settings(self) -> dict[str, Any]:
        """Return the settings that the client needs in addition. There are none if its statistics could crash it."""
        if not self._client_id.isascii() and len(self._client_id.encode()) > _CLIENT_ID_BYTES_MAX:
            return {}
        return {"statistics.interval.ms": self._interval_ms, "stats_cb": self._on_statistics}

    def _on_statistics(self, text: str) -> None:
        sources = set(_BROKER_SOURCE.findall(text))
        self.is_empty = bool(sources) and sources <= _SOURCES_WITHOUT_ADDRESS
        if self._users_callback is not None:
            self._users_callback(text)
