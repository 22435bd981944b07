"""Running brokers, Apache Kafka's or ours: where their listeners are, and the state that all sequences share."""

import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from itertools import count

from differential.brokers import Connection, started
from differential.messages import Values, batch, errors, find
from tinykraft_wire.protocol.errors import ErrorCode
from waiting import wait_until

# Topics that sequences read but never change, with their numbers of partitions. Each partition has three batches of two records.
SHARED_TOPICS = {"shared-a": 2, "shared-b": 1}
GROUP, TRANSACTION, SHARE = range(3)  # the key types of FindCoordinator
TOPIC_CONFIG, BROKER_CONFIG, GROUP_CONFIG = 2, 4, 32  # the resource types of settings
SAFE_DOWNGRADE = 2


def fresh_prefix() -> str:
    return f"d{secrets.token_hex(4)}-"


class Target:
    """The brokers of which one listens on `port`. Several processes can use the same brokers at once."""

    def __init__(self, port: int) -> None:
        with closing(Connection(port)) as first:
            cluster = first.ask("Metadata", topics=[])
        self.ports = {broker["node_id"]: broker["port"] for broker in cluster["brokers"]}
        self.nodes = {node: Connection(port) for node, port in self.ports.items()}
        self.ask = self.nodes[1].ask
        resource = {"resource_type": BROKER_CONFIG, "resource_name": "1", "configuration_keys": ["listeners"]}
        (listeners,) = find(self.ask("DescribeConfigs", resources=[resource]), "value")
        self.listeners = {entry.partition(":")[0]: int(entry.rpartition(":")[2]) for entry in listeners.split(",")}
        (log_dir,) = find(self.ask("DescribeLogDirs", topics=[]), "log_dir")
        # What every sequence knows from its start, by symbol.
        self.symbols: Values = {"<cluster_id>": cluster["cluster_id"], "<log_dir>": log_dir}
        self._marker, self._marks = fresh_prefix(), count(1)
        # We refuse streams groups as Kafka does when they are switched off (ADR 0056).
        self.ask("UpdateFeatures", feature_updates=[{"feature": "streams.version", "upgrade_type": SAFE_DOWNGRADE}])
        self._create_shared_topics()
        self._load_coordinators()
        self._use_up_producer_id_zero()

    def close(self) -> None:
        for connection in self.nodes.values():
            connection.close()

    def coordinator(self, key_type: int, key: str) -> int:
        """Return the node id of a coordinator, or -1."""
        return find(self.ask("FindCoordinator", key_type=key_type, coordinator_keys=[key]), "node_id")[0]

    def await_metadata(self) -> None:
        """Wait until every broker has applied all that the controller has committed.

        Brokers apply metadata in order, so a quota can serve as a marker. Kafka shows it a moment before the logs, coordinators
        and authorizer have the same update; a second marker proves that they have it.
        """
        entity = {"entity_type": "client-id", "entity_name": self._marker}
        component = {"entity_type": "client-id", "match": self._marker}
        for mark in (float(next(self._marks)), float(next(self._marks))):
            self.ask("AlterClientQuotas", entries=[{"entity": [entity], "ops": [{"key": "producer_byte_rate", "value": mark}]}])
            for node in self.nodes.values():
                assert poll(lambda: find(node.ask("DescribeClientQuotas", components=[component]), "value") == [mark], 60)  # noqa: B023

    def _create_shared_topics(self) -> None:
        for name, partitions in SHARED_TOPICS.items():
            assignments = [{"partition_index": index, "broker_ids": [1]} for index in range(partitions)]
            topic = {"name": name, "num_partitions": -1, "replication_factor": -1, "assignments": assignments}
            is_new = not errors(self.ask("CreateTopics", topics=[topic], timeout_ms=30_000))
            self.await_metadata()
            for _ in range(3 * is_new):
                data = [{"index": index, "records": [batch(2)]} for index in range(partitions)]
                answer = self.ask("Produce", 12, acks=-1, timeout_ms=30_000, topic_data=[{"name": name, "partition_data": data}])
                assert not errors(answer), answer
            (self.symbols[f"<id of {name}>"],) = find(self.ask("Metadata", topics=[{"name": name}]), "topic_id")

    def _load_coordinators(self) -> None:
        share_key = "group:AAAAAAAAAAAAAAAAAAAAAQ:0"
        keys = ((GROUP, "group"), (TRANSACTION, "transaction"), (SHARE, share_key))
        wait_until(lambda: min([self.coordinator(*key) for key in keys]) > 0, "the coordinators' topics")
        self.await_metadata()
        loading = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        for node in self.nodes.values():
            for api in ("ListGroups", "ListTransactions"):
                wait_until(lambda: loading not in errors(node.ask(api)), "the coordinators to load")  # noqa: B023

    def _use_up_producer_id_zero(self) -> None:
        """A response with an error has 0 in that field, and a sequence that was given this id would take it for its own."""
        for node in self.nodes.values():
            wait_until(lambda: not errors(node.ask("InitProducerId", transactional_id=None)), "a producer id")  # noqa: B023


def poll(condition: Callable[[], object], seconds: float = 30) -> bool:
    """Return whether the condition came true in time. It is asked far more often than by `wait_until`, since it is cheap."""
    began = time.monotonic()
    while not condition():
        if (waited := time.monotonic() - began) > seconds:
            return False
        time.sleep(0.0005 + waited / 10)
    return True


@contextmanager
def running(name: str, brokers: int, port: int = 0) -> Iterator[Target]:
    """Start "kafka" or "ours", and prepare it."""
    with started(name, brokers, port) as first_port, closing(Target(first_port)) as target:
        yield target
