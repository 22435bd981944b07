"""Injects the faults of single Produce requests, through our brokers or through a proxy, and names the ways to change leaders."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple, Protocol

from produce_proxy import DELAY, DROP_BEFORE, REFUSE, ProduceProxy
from tinykraft.testing import Cluster

ELECTION, RESTART, KILL = "election", "restart", "kill"
# The retriable errors with which a broker refuses a batch that it has not appended.
REFUSALS = ("NOT_LEADER_OR_FOLLOWER", "NOT_ENOUGH_REPLICAS", "KAFKA_STORAGE_ERROR", "UNKNOWN_TOPIC_OR_PARTITION")
# After these errors a client cannot know whether its batch was appended.
UNCERTAIN_ERRORS = ("REQUEST_TIMED_OUT", "NOT_ENOUGH_REPLICAS_AFTER_APPEND")


class Fault(NamedTuple):
    """What happens to the next `times` requests. `error` is for a refusal, and `seconds` is how long a response waits."""

    action: str
    times: int
    error: str
    seconds: float


class Injected(Protocol):
    @property
    def hits(self) -> int: ...


class BrokerFaults:
    """Our brokers inject the faults themselves, so they know of each refusal."""

    errors = REFUSALS

    def __init__(self, cluster: Cluster) -> None:
        self.bootstrap_servers = cluster.bootstrap_servers
        self._cluster = cluster

    @contextmanager
    def inject(self, topic: str, faults: Sequence[Fault]) -> Iterator[list[Injected]]:
        """Apply the faults to the topic's next requests, one after another, until the context ends."""
        with self._cluster.faults() as brokers:

            def add(fault: Fault) -> Injected:
                if fault.action == REFUSE:
                    return brokers.fail("Produce", fault.error, fault.times, topic=topic)
                if fault.action == DELAY:
                    return brokers.delay("Produce", fault.seconds, fault.times, topic=topic)
                return brokers.disconnect("Produce", _when(fault), fault.times, topic=topic)

            yield [add(fault) for fault in faults]


class ProxyFaults:
    """A proxy injects the faults, and the brokers behind it never see a refused batch."""

    errors = REFUSALS + UNCERTAIN_ERRORS

    def __init__(self, proxy: ProduceProxy) -> None:
        self.bootstrap_servers = proxy.bootstrap_servers
        self._proxy = proxy

    @contextmanager
    def inject(self, topic: str, faults: Sequence[Fault]) -> Iterator[list[Injected]]:
        """Apply the faults to the topic's next requests, one after another, until the context ends."""
        try:
            yield [self._add(topic, fault) for fault in faults]
        finally:
            self._proxy.clear()

    def _add(self, topic: str, fault: Fault) -> Injected:
        if fault.action == REFUSE:
            return self._proxy.refuse(topic, error=fault.error, times=fault.times, hold_seconds=fault.seconds)
        if fault.action == DELAY:
            return self._proxy.delay(topic, seconds=fault.seconds, times=fault.times)
        return self._proxy.drop(topic, when=_when(fault), times=fault.times)


def _when(fault: Fault) -> str:
    return "before" if fault.action == DROP_BEFORE else "after"
