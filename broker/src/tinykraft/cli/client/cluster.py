"""Connects the commands to a Kafka cluster: finds brokers, partition leaders and coordinators, and reconnects when needed."""

import time
from typing import NamedTuple

from tinykraft_wire.client.retriable import STALE_COORDINATOR
from tinykraft_wire.client.security import PLAINTEXT, ClientSecurity
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from tinykraft_wire.protocol.messages.find_coordinator import Coordinator, FindCoordinatorRequest, FindCoordinatorResponse
from tinykraft_wire.protocol.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseTopic,
)

from tinykraft.cli.client.retrying import RETRY_S, Clock, with_retries
from tinykraft.cli.client.wire import REQUEST_TIMEOUT_S, Connection
from tinykraft.cli.failures import Unavailable, UsageError, check

# How long to wait for a topic that a broker is auto-creating.
CREATION_S = 5.0
# How long `any` waits for a broker's first response before it tries the next broker.
PASS_OVER_S = 2.0
NO_LEADER = -1
BOOTSTRAP_SERVER, BOOTSTRAP_CONTROLLER = "--bootstrap-server", "--bootstrap-controller"
# Endpoint types of DescribeCluster.
BROKERS, CONTROLLERS = 1, 2
# Key types of FindCoordinator.
GROUP_KEY, TRANSACTION_KEY = 0, 1


class Node(NamedTuple):
    node_id: int
    host: str
    port: int


class Cluster:
    """Cached connections to the brokers of a cluster. Leaving the context closes them all.

    `bootstrap` is a list of host:port; UsageError is raised if it is malformed. `option` is the command line option that it came
    from. With --bootstrap-controller, use `describe`, `any` and `active_controller`, because controllers serve no Metadata.
    """

    def __init__(
        self,
        bootstrap: str,
        client_id: str,
        request_timeout_s: float = REQUEST_TIMEOUT_S,
        *,
        option: str = BOOTSTRAP_SERVER,
        security: ClientSecurity = PLAINTEXT,
    ) -> None:
        self._bootstrap = [_address(address, option) for address in bootstrap.split(",") if address.strip()]
        if not self._bootstrap:
            raise UsageError(f"{option} is empty: at least one host:port is needed")
        self._option = option
        self._security = security
        self.client_id = client_id
        # `rebalance` and `decommission` wait by this clock. Simulation tests replace it, and the connections.
        self.clock: Clock = time
        self.request_timeout_s = request_timeout_s
        self._nodes: dict[int, Node] = {}
        self._connections: dict[tuple[str, int], Connection] = {}
        self._coordinators: dict[str, Connection] = {}
        self._skipped: set[tuple[str, int]] = set()  # Addresses that were unreachable or slow when `any` last tried them.

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        for connection in [*self._connections.values(), *self._coordinators.values()]:
            connection.close()
        self._connections.clear()
        self._coordinators.clear()

    def any(self) -> Connection:
        """Return a connection to any broker that responds, trying the bootstrap servers first. Raises Unavailable otherwise."""
        failures, slow = [], []
        addresses = [*self._bootstrap, *((node.host, node.port) for node in self._nodes.values())]
        # A frozen broker still accepts connections, so one whose connection has failed comes last.
        failed = self._skipped | {address for address, held in self._connections.items() if not held.usable}
        for address in sorted(dict.fromkeys(addresses), key=lambda address: address in failed):
            try:
                connection = self._connection(address)
            except Unavailable as error:
                failures.append(str(error))
            else:
                if connection.wait_until_ready(min(PASS_OVER_S, self.request_timeout_s)):
                    self._skipped.discard(address)
                    return connection
                slow.append(connection)
            self._skipped.add(address)
        if slow:
            # No broker was ready in time. Prefer a connection that is still open; a closed one gives the request its error.
            return max(slow, key=lambda connection: connection.usable)
        raise Unavailable(f"{'; '.join(failures)}: is it running, and is {self._option} correct?")

    def node(self, node_id: int) -> Connection:
        """Return the connection to a broker. Raises Unavailable if it is not running."""
        if node_id not in self._nodes:
            self.metadata([])  # With no topics, this only refreshes the brokers.
        if node_id not in self._nodes:
            raise Unavailable(f"broker {node_id} is not available")
        found = self._nodes[node_id]
        try:
            return self._connection((found.host, found.port))
        except Unavailable as error:
            raise Unavailable(f"{error}{self._explain_address(found)}") from error

    def _explain_address(self, node: Node) -> str:
        """Return the sentences that say where an unreachable address came from, or nothing if the user gave it."""
        if (node.host, node.port) in self._bootstrap:
            return ""
        return (
            f". Node {node.node_id} advertises this address (advertised.listeners); {self._option} is only the first contact. "
            "If that node is running, start from a listener whose addresses can be reached from here. "
            "Inside a container, that is usually the one with the containers' host names, not localhost"
        )

    def node_ids(self) -> list[int]:
        """Return the sorted ids of the live brokers."""
        self.metadata([])
        return sorted(self._nodes)

    def describe(self) -> DescribeClusterResponse:
        """Send DescribeCluster. It lists the brokers, or with --bootstrap-controller the controllers and the active one."""
        kind = CONTROLLERS if self._option == BOOTSTRAP_CONTROLLER else BROKERS
        response = self.any().ask(DescribeClusterRequest(endpoint_type=kind), DescribeClusterResponse)
        check(response.error_code, self._option, response.error_message)
        self._nodes = {broker.broker_id: Node(broker.broker_id, broker.host, broker.port) for broker in response.brokers}
        return response

    def active_controller(self) -> Connection:
        """Return the connection to the active controller, retrying during an election. Needs --bootstrap-controller."""

        def find() -> Connection:
            controller_id = self.describe().controller_id
            if controller_id not in self._nodes:
                raise KafkaError(ErrorCode.NOT_CONTROLLER, "no controller is active: are most of the controllers running?")
            return self.node(controller_id)

        return with_retries(find, [ErrorCode.NOT_CONTROLLER], RETRY_S)

    def _connection(self, address: tuple[str, int]) -> Connection:
        held = self._connections.get(address)
        if held is None or not held.usable:
            if held is not None:
                held.close()
            held = self._connections[address] = Connection(*address, self.client_id, self.request_timeout_s, self._security)
        return held

    def metadata(self, topics: list[str] | None, *, create: bool = False) -> MetadataResponse:
        """Fetch the brokers and these topics, or all topics for None. `create` allows auto-creation."""
        requested = None if topics is None else [MetadataRequestTopic(name=name) for name in topics]
        response = self.any().ask(MetadataRequest(topics=requested, allow_auto_topic_creation=create), MetadataResponse)
        self._nodes = {broker.node_id: Node(broker.node_id, broker.host, broker.port) for broker in response.brokers}
        return response

    def topic(self, name: str, *, create: bool = False) -> MetadataResponseTopic:
        """Return a topic's metadata, retrying while it is being created. Raises KafkaError if it does not exist."""

        def find() -> MetadataResponseTopic:
            found = self.metadata([name], create=create).topics[0]
            if found.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                text = f"topic '{name}' does not exist; tinykraft topics --create --topic {name} creates it"
                raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, text)
            check(found.error_code, f"topic '{name}'")
            return found

        retriable = [ErrorCode.LEADER_NOT_AVAILABLE]
        if create:
            retriable.append(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return with_retries(find, retriable, CREATION_S)

    def leaders(self, name: str, *, create: bool = False) -> dict[int, int]:
        """Return each partition's leader, retrying while one has none. Raises KafkaError if the topic does not exist."""

        def find() -> dict[int, int]:
            found = {partition.partition_index: partition.leader_id for partition in self.topic(name, create=create).partitions}
            missing = [index for index, leader in found.items() if leader == NO_LEADER]
            if missing:
                raise KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, f"{name}-{missing[0]} has no leader: is its broker running?")
            return found

        return with_retries(find, [ErrorCode.LEADER_NOT_AVAILABLE], RETRY_S)

    def coordinator_node(self, group: str) -> Node:
        """Return the broker that coordinates a group, retrying while there is none."""
        return self._find_coordinator(GROUP_KEY, group, f"group '{group}'")

    def transaction_coordinator(self, transactional_id: str) -> Node:
        """Return the broker that coordinates a transactional id, retrying while there is none."""
        return self._find_coordinator(TRANSACTION_KEY, transactional_id, f"transactional id '{transactional_id}'")

    def _find_coordinator(self, key_type: int, key: str, what: str) -> Node:
        def find() -> Node:
            request = FindCoordinatorRequest(key_type=key_type, coordinator_keys=[key])
            found: Coordinator = self.any().ask(request, FindCoordinatorResponse).coordinators[0]
            check(found.error_code, what, found.error_message)
            return Node(found.node_id, found.host, found.port)

        return with_retries(find, STALE_COORDINATOR, RETRY_S)

    def coordinator(self, group: str) -> Connection:
        """Return a dedicated connection to a group's coordinator, so that a waiting Fetch does not delay heartbeats."""
        held = self._coordinators.get(group)
        if held is None or not held.usable:
            self.forget_coordinator(group)
            found = self.coordinator_node(group)
            try:
                held = Connection(found.host, found.port, self.client_id, self.request_timeout_s, self._security)
            except Unavailable as error:
                raise Unavailable(f"{error}{self._explain_address(found)}") from error
            self._coordinators[group] = held
        return held

    def forget_coordinator(self, group: str) -> None:
        """Close the connection to a group's coordinator, so that the next request looks it up again."""
        held = self._coordinators.pop(group, None)
        if held is not None:
            held.close()


def _address(text: str, option: str) -> tuple[str, int]:
    host, _, port = text.strip().rpartition(":")
    if not host or not (port.isascii() and port.isdigit()) or not 0 < int(port) < 65536:
        raise UsageError(f"{option} {text.strip()} is not of the form host:port, e.g. localhost:9092")
    return host.strip("[]"), int(port)
