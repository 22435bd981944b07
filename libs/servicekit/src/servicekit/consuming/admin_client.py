"""An admin client for queries, which is replaced when a request times out.

A timeout does not make librdkafka refresh its list of brokers, so the old client would keep asking a broker that hangs.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient
from tinykraft_wire.client.failover import with_failover

_TIMEOUTS = (KafkaError._TIMED_OUT, KafkaError._TIMED_OUT_QUEUE)


class RenewedAdminClient:
    """Holds an `AdminClient` with these settings of librdkafka. Raises KafkaException if they are invalid."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._settings = with_failover(settings)  # adds short timeouts, to leave a hanging broker soon
        self._client = AdminClient(self._settings)

    def renew(self) -> None:
        """Replace the client by one that asks the bootstrap servers for the present list of brokers."""
        self._client = AdminClient(self._settings)

    @contextmanager
    def use(self) -> Iterator[AdminClient]:
        """Yield the client for a block that sends requests and waits for their results."""
        # Events about connections queue up in the client until it is polled.
        self._client.poll(0)
        try:
            yield self._client
        except (KafkaException, TimeoutError) as error:
            if isinstance(error, TimeoutError) or error.args[0].code() in _TIMEOUTS:
                self.renew()
            raise
