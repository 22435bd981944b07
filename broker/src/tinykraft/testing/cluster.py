"""Runs a cluster of real broker processes on one machine, which a test can kill, pause, partition or run out of disk space.

Every broker is a process with its own directory. With `partitionable`, the brokers talk to each other through proxies in this
process (`testing.proxies`), so that their network can be cut in one direction or both. Clients always connect directly.
"""

import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from types import TracebackType

from tinykraft_wire.client.properties import render_properties
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    PartitionData,
    TopicData,
)
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse
from tinykraft_wire.protocol.types import uuid_to_base64

from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.failures import Failure
from tinykraft.clock.randomness import Randomness
from tinykraft.config.sources import BOOTSTRAP_SERVERS, VOTERS
from tinykraft.config.unknown import show_ignored
from tinykraft.metadata.topic_names import CLUSTER_METADATA
from tinykraft.testing.access import Access
from tinykraft.testing.directories import TemporaryDirectory
from tinykraft.testing.faults.control import Faults
from tinykraft.testing.ports import claim_all, free_ports
from tinykraft.testing.process import BrokerProcess
from tinykraft.testing.proxies import Proxies
from tinykraft.testing.security import Security
from tinykraft.testing.settings import CLIENT_ID, HOST
from tinykraft.testing.waiting import wait_until

WAIT_TIMEOUT_S = 60.0
POLL_S = 0.05
_PORT_MAX = 65535
BROKER, CONTROLLER, COMBINED = "broker", "controller", "broker,controller"


class _Brokers(dict[int, BrokerProcess]):
    """The brokers by node id. The KeyError for an unknown id lists the valid ones."""

    def __missing__(self, node_id: object) -> BrokerProcess:
        raise KeyError(f"no broker has the node id {node_id!r}; the brokers are {', '.join(map(str, self))}")


def _claim_fixed_ports(ports: range) -> ExitStack:
    """Reserve the brokers' ports until the result is closed. Raises ValueError or OSError if they cannot be had."""
    if not all(1 <= port <= _PORT_MAX for port in ports):
        raise ValueError(f"the port must be from 1 to {_PORT_MAX + 1 - len(ports)}, or 0 for a free one; not {ports[0]}")
    try:
        return claim_all(ports)
    except OSError as error:
        wanted = f"port {ports[0]}" if len(ports) == 1 else f"all the ports {ports[0]} to {ports[-1]}"
        raise OSError(f"cannot use {wanted} ({error.strerror}); stop what listens there, or choose another port") from error


class Cluster(Access):
    """A cluster of broker processes with the node ids 1 to `brokers`. Entering the context starts them; leaving stops them.

    ```python
    with Cluster(3) as cluster:
        print(cluster.bootstrap_servers)
        cluster.kill(cluster.leader_of("greetings", 0))
    ```

    `overrides` are settings for every broker. By default, topics get up to three replicas and min.insync.replicas is 2 (1 for a
    single broker). `directory` is kept afterwards; without it, a temporary one is used and removed. `partitionable` enables
    `partition`, `cut` and `heal`, and `security` secures all listeners. With `port`, the brokers listen on that port and the
    following ones; controllers and added nodes always take free ports.

    `controllers` is the number of controller-only nodes, whose ids follow those of the brokers; with 0, each broker is also a
    controller. `racks` has the rack of each broker. With `dynamic_quorum` (KIP-853), controllers can be added and removed.
    `ids` and `brokers` hold the nodes of all roles, and the methods that inject failures take any of them.
    """

    def __init__(
        self,
        brokers: int = 3,
        overrides: Mapping[str, str] | None = None,
        directory: Path | str | None = None,
        *,
        partitionable: bool = False,
        security: Security | None = None,
        controllers: int = 0,
        dynamic_quorum: bool = False,
        racks: Sequence[str] | None = None,
        port: int = 0,
    ) -> None:
        if brokers < 1 or controllers < 0:
            raise ValueError(f"a cluster takes 1 or more brokers and 0 or more controllers; not {brokers} and {controllers}")
        if racks is not None and (isinstance(racks, str | Mapping) or len(racks) != brokers):
            raise ValueError(f"racks takes a list with one name for each of the {brokers} brokers; not {racks!r}")
        if partitionable and dynamic_quorum:
            raise ValueError("a dynamic quorum is not partitionable: each voter has one address for all other nodes")
        if overrides and "listeners" in overrides and "advertised.listeners" not in overrides:
            raise ValueError("a cluster chooses the listeners of each node; for fixed ports, use Cluster(port=...)")
        show_ignored(overrides or ())  # warn of settings that this broker ignores
        fixed_ports = range(port, port + brokers) if port else range(0)
        self._claimed_ports = _claim_fixed_ports(fixed_ports)
        self._temporary: TemporaryDirectory | None = None
        if directory is None:
            self._temporary = TemporaryDirectory(prefix="broker-cluster-")
            directory = self._temporary.name
        self.directory = Path(directory)
        super().__init__(security, self.directory)
        self._cluster_id = uuid_to_base64(Randomness().uuid4())
        self._is_dynamic = dynamic_quorum
        self._overrides = dict(overrides or {})
        self._replicas = min(3, brokers)
        self._proxies = Proxies() if partitionable else None
        self._cuts: set[tuple[int, int]] = set()  # the blocked connections, as (source, target) node ids
        self._last_id = 0
        self._joining: set[int] = set()  # the nodes that `add_node` is still adding
        self._client_ports = dict(enumerate(fixed_ports, start=1))
        self._controller_ports: dict[int, int] = {}
        self._settings: dict[int, dict[str, str]] = {}
        self.ids: list[int] = []
        self.brokers = _Brokers()
        for roles in [BROKER if controllers else COMBINED] * brokers + [CONTROLLER] * controllers:
            self._reserve(roles)
        for node_id in self.ids:
            self._make_process(node_id, {"broker.rack": racks[node_id - 1]} if racks and node_id <= brokers else {})
        if dynamic_quorum:
            from tinykraft.testing import voters  # noqa: PLC0415 - it imports the whole broker
            from tinykraft.testing.formatting import format_node  # noqa: PLC0415 - it imports the whole broker

            first_voters = voters.first_voters(self._controller_ports)
            users = self.credentials.scram_users() if self.credentials else []
            for node_id in self.controller_ids:
                format_node(self.brokers[node_id].settings, self._cluster_id, users, first_voters)

    @property
    def broker_ids(self) -> list[int]:
        """The ids of the nodes with the broker role."""
        return list(self._client_ports)

    @property
    def controller_ids(self) -> list[int]:
        """The ids of the nodes with the controller role."""
        return list(self._controller_ports)

    @property
    def joined_nodes(self) -> dict[int, BrokerProcess]:
        """A snapshot of `brokers` without the nodes that `add_node` is still adding on another thread."""
        # `_joining` is read twice: a node whose start fails may be in `nodes` but leave `_joining` before the second read.
        joining, nodes = self._joining.copy(), self.brokers.copy()
        return {node_id: node for node_id, node in nodes.items() if node_id not in joining and node_id not in self._joining}

    # Starting and stopping.

    def _reserve(self, roles: str) -> int:
        """Give a new node a port for each of its roles, and return its id."""
        node_id = self._last_id = self._last_id + 1
        self.ids = [*self.ids, node_id]
        for role, ports in ((BROKER, self._client_ports), (CONTROLLER, self._controller_ports)):
            if role in roles and node_id not in ports:
                (ports[node_id],) = free_ports(1)
        return node_id

    def _make_process(self, node_id: int, own: Mapping[str, str]) -> None:
        self._settings[node_id] = {
            "node.id": str(node_id),
            "controller.listener.names": "CONTROLLER",
            "default.replication.factor": str(self._replicas),
            "offsets.topic.replication.factor": str(self._replicas),
            "min.insync.replicas": str(min(2, self._replicas)),
            **self._role_settings(node_id),
            **self._quorum_settings(node_id),
            **self._overrides,
            **own,  # the settings of this node alone
        }
        self.brokers[node_id] = BrokerProcess(
            self._settings[node_id],
            self.directory / str(node_id),
            port=self._client_ports.get(node_id) or self._controller_ports[node_id],
            cluster_id=self._cluster_id,
            faults_directory=self.directory / "faults",
            security=self.credentials,
        )

    def _role_settings(self, node_id: int) -> dict[str, str]:
        """Return a node's roles and listeners. With proxies, broker 2 reaches each other broker at its listener PEER2."""
        client, controller = self._client_ports.get(node_id), self._controller_ports.get(node_id)  # None without that role
        listeners = [f"{name}://{HOST}:{port}" for name, port in (("PLAINTEXT", client), ("CONTROLLER", controller)) if port]
        advertised = listeners[:1]
        if self._proxies is not None and client:  # a listener and a proxy for each peer, so that each link can be cut alone
            for peer, port in zip(self.ids, free_ports(len(self.ids)), strict=True):
                listeners.append(f"PEER{peer}://{HOST}:{port}")
                advertised.append(f"PEER{peer}://{HOST}:{self._proxies.add(peer, node_id, port)}")
        return {
            "process.roles": ",".join(role for role, port in ((BROKER, client), (CONTROLLER, controller)) if port),
            "listeners": ",".join(listeners),
            "advertised.listeners": ",".join(advertised),
            "inter.broker.listener.name": "PLAINTEXT" if self._proxies is None else f"PEER{node_id}",
        }

    def _quorum_settings(self, node_id: int) -> dict[str, str]:
        if self._is_dynamic:
            return {VOTERS: "", BOOTSTRAP_SERVERS: self.bootstrap_controllers}
        return {VOTERS: ",".join(f"{voter}@{HOST}:{self._controller_port_for(node_id, voter)}" for voter in self.controller_ids)}

    def _controller_port_for(self, node_id: int, target: int) -> int:
        """Return the port at which `node_id` reaches the controller listener of `target`, through a proxy if there is one."""
        port = self._controller_ports[target]
        if self._proxies is None or node_id == target:
            return port
        return self._proxies.add(node_id, target, port)

    def __enter__(self) -> "Cluster":
        if self._proxies is not None:
            self._proxies.start()
        try:
            self._all(lambda node_id: self.brokers[node_id].start())
            # librdkafka fails its requests to a broker as soon as another broker's Metadata response lacks that one.
            self._wait(lambda: not any(map(self._lacks_a_broker, self.broker_ids)), "the brokers do not all list each other")
            self._grant_first_rights()
        except BaseException:
            self.__exit__(None, None, None)
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        for node_id in self.ids:
            self.free_disk(node_id)
            self.resume(node_id)
        try:
            self._all(lambda node_id: self.brokers[node_id].stop())
        finally:
            self._claimed_ports.close()
            if self._proxies is not None:
                self._proxies.stop()
            if self._temporary is not None:
                self._temporary.cleanup()

    def _lacks_a_broker(self, node_id: int) -> bool:
        """Return whether this broker's metadata is known to be incomplete. The test's settings may refuse our connection."""
        try:
            with self._connect(self.brokers[node_id].bootstrap_servers) as connections:
                listed_ids = connections.node_ids()
        except (Failure, KafkaError):
            return False
        return len(listed_ids) < len(self.broker_ids)

    def _all(self, do: Callable[[int], object]) -> None:
        """Call `do` with each node id, in parallel."""
        with ThreadPoolExecutor(len(self.ids)) as pool:
            for future in [pool.submit(do, node_id) for node_id in self.ids]:
                future.result()

    @property
    def bootstrap_servers(self) -> str:
        """The client listeners of all brokers, as a value for `bootstrap.servers`."""
        return ",".join(f"{HOST}:{port}" for port in list(self._client_ports.values()))

    @property
    def healthiest_servers(self) -> str:
        """`bootstrap_servers`, with paused and cut-off brokers last, since they would respond late or with stale metadata."""
        ports, brokers, cuts = self._client_ports.copy(), self.brokers.copy(), self._cuts.copy()  # other threads change them
        cut_counts = {node_id: sum(node_id in cut for cut in cuts) for node_id in ports}
        order = sorted(ports.keys() & brokers, key=lambda node_id: (brokers[node_id].paused, cut_counts[node_id], node_id))
        return ",".join(f"{HOST}:{ports[node_id]}" for node_id in order)

    def _connect(self, bootstrap_servers: str | None = None) -> Connections:
        return super()._connect(bootstrap_servers or self.healthiest_servers)

    @property
    def bootstrap_controllers(self) -> str:
        """The listeners of all controllers, for tools that connect to the controllers."""
        return ",".join(f"{HOST}:{self._controller_ports[node_id]}" for node_id in self.controller_ids)

    # Growing and shrinking.

    def add_node(self, roles: str = BROKER, *, rack: str | None = None, settings: Mapping[str, str] | None = None) -> int:
        """Start a new node, wait until it serves, and return its id. As in Kafka, no replica moves to it by itself.

        `roles` is its `process.roles`. A controller is made a voter, which needs `dynamic_quorum`. `settings` are its own, on top
        of the cluster's. Raises ValueError if this cluster cannot take such a node, and RuntimeError if it does not start.
        """
        if not set(roles.replace(" ", "").split(",")) <= {BROKER, CONTROLLER}:
            raise ValueError(f"roles is {BROKER!r}, {CONTROLLER!r} or {COMBINED!r}; not {roles!r}")
        if self._proxies is not None:
            raise ValueError("a partitionable cluster cannot grow: each broker has a listener for every other node")
        if CONTROLLER in roles and not self._is_dynamic:
            raise ValueError("the voters of this cluster are static; use Cluster(dynamic_quorum=True) to add a controller")
        show_ignored(settings or ())
        node_id = self._reserve(roles)
        self._joining.add(node_id)
        try:
            self._make_process(node_id, ({"broker.rack": rack} if rack else {}) | dict(settings or {}))
            self._join(node_id, roles)
        finally:
            self._joining.discard(node_id)
        return node_id

    def _join(self, node_id: int, roles: str) -> None:
        try:
            self.brokers[node_id].start()
        except BaseException:
            self._forget(node_id)
            raise
        if CONTROLLER in roles:
            from tinykraft.testing import voters  # noqa: PLC0415 - it imports the whole broker

            self._change_voters(voters.try_add, node_id, self._controller_ports[node_id])
            self._update_bootstrap_servers()
        if BROKER in roles:
            self._wait(lambda: all(node_id in listed for listed in self._listed_brokers()), f"broker {node_id} is not listed")

    def remove_node(self, node_id: int) -> None:
        """Move a node's replicas away, take it out of the voters, stop it and unregister it. It may be down already.

        Raises ValueError for the last node of a role or a static voter. Raises RuntimeError, and keeps the node, if its replicas
        cannot move, as when too few brokers would be left for a topic.
        """
        process = self.brokers[node_id]
        if [node_id] in (self.broker_ids, self.controller_ids):  # it is the only node of a role
            raise ValueError(f"node {node_id} is the last broker or the last controller; add another one first")
        if node_id in self.controller_ids and not self._is_dynamic:
            raise ValueError(f"node {node_id} is a static voter; use Cluster(dynamic_quorum=True) to remove a controller")
        self.resume(node_id)
        is_broker = node_id in self.broker_ids
        if is_broker:
            self._decommission(node_id)
        if node_id in self.controller_ids:
            from tinykraft.testing import voters  # noqa: PLC0415 - it imports the whole broker

            self._change_voters(voters.try_remove, node_id)
        process.stop()
        self._forget(node_id)
        if is_broker:
            self._wait(lambda: all(node_id not in listed for listed in self._listed_brokers()), f"broker {node_id} is listed")
            self._decommission(node_id)  # now that the broker is down, this unregisters it

    def _decommission(self, node_id: int) -> None:
        """Run `tinykraft decommission`, which moves a broker's replicas away, and unregisters it if it is down."""
        command = [sys.executable, "-m", "tinykraft.cli.main", "decommission", str(node_id), "--stall-timeout=60"]
        with TemporaryDirectory(dir=self.directory) as directory:
            properties = Path(directory, "client.properties")
            # Requests with this client id are neither recorded nor hit by the test's faults.
            properties.write_bytes(render_properties(self.client().java | {"client.id": CLIENT_ID}).encode())
            command += [f"--bootstrap-server={self.healthiest_servers}", f"--command-config={properties}"]
            result = subprocess.run(command, capture_output=True, encoding="utf-8", check=False)
        if result.returncode:
            raise RuntimeError(result.stderr.strip().rpartition("\n")[2])  # the last line

    def _forget(self, node_id: int) -> None:
        self.brokers.pop(node_id).kill()
        self.ids = [other_id for other_id in self.ids if other_id != node_id]
        self._client_ports.pop(node_id, None)
        self._controller_ports.pop(node_id, None)
        del self._settings[node_id]
        self._update_bootstrap_servers()

    def _change_voters(self, change: Callable[..., bool], *arguments: int) -> None:
        def attempt() -> bool:
            with self._connect() as connections:
                return change(connections, *arguments)

        self._wait(attempt, "the voters have not changed")

    def _update_bootstrap_servers(self) -> None:
        """Write the current controllers' addresses into each node's settings, which it reads at its next start."""
        if self._is_dynamic:
            for settings in self._settings.values():
                settings[BOOTSTRAP_SERVERS] = self.bootstrap_controllers

    def _listed_brokers(self) -> list[set[int]]:
        """Return the ids in the Metadata response of each live broker."""
        with self._connect() as connections:
            request = MetadataRequest(topics=[])
            responses = [connections.node(node_id).ask(request, MetadataResponse) for node_id in connections.node_ids()]
        return [{broker.node_id for broker in response.brokers} for response in responses]

    # Injecting failures.

    def faults(self) -> Faults:
        """Return a context manager in which the test can make the brokers fail, delay or drop client requests."""
        return self.brokers[self.ids[0]].faults()

    def kill(self, *node_ids: int) -> None:
        """Kill these brokers with SIGKILL, as nearly at the same moment as possible, and wait until they are gone."""
        for node_id in node_ids:
            self.brokers[node_id]._started_process().kill()
        for node_id in node_ids:
            self.brokers[node_id].kill()

    def stop(self, node_id: int) -> None:
        """Stop a broker with SIGTERM and wait for it. Its controlled shutdown moves its leaderships to other brokers first."""
        self.brokers[node_id].stop()

    def start(self, *node_ids: int) -> None:
        """Start brokers that were killed or stopped, with their old directories and ports, and wait until they serve."""
        with ThreadPoolExecutor(len(node_ids)) as pool:
            for future in [pool.submit(self.brokers[node_id].start) for node_id in node_ids]:
                future.result()

    def restart(self, node_id: int) -> None:
        """Stop a broker cleanly, and start it again."""
        self.stop(node_id)
        self.start(node_id)

    def pause(self, node_id: int) -> None:
        """Freeze a broker with SIGSTOP. It does nothing until `resume`, but its connections stay open."""
        self.brokers[node_id].pause()

    def resume(self, node_id: int) -> None:
        """Continue a paused broker with SIGCONT. This is harmless if it is running or has ended."""
        self.brokers[node_id].resume()

    def fill_disk(self, node_id: int) -> None:
        """Simulate a full disk: the broker's writes fail with ENOSPC until `free_disk`."""
        self.brokers[node_id].fill_disk()

    def free_disk(self, node_id: int) -> None:
        """Undo `fill_disk`. This is harmless if the disk was not full."""
        self.brokers[node_id].free_disk()

    def partition(self, *groups: list[int]) -> None:
        """Silently cut the network between the groups of node ids, in both directions. Needs `partitionable`."""
        for group in groups:
            for other in groups:
                if group is not other:
                    for source in group:
                        for target in other:
                            self.cut(source, target)

    def cut(self, source: int, target: int) -> None:
        """Silently block the connections that `source` opens to `target`, responses included. Needs `partitionable`."""
        assert self._proxies is not None, "this cluster is not partitionable"
        self._proxies.cut(source, target)
        self._cuts.add((source, target))

    @property
    def is_cut(self) -> bool:
        """Whether a `cut` or a `partition` is in effect."""
        return bool(self._cuts)

    def heal(self) -> None:
        """Undo every `cut` and `partition`. Needs `partitionable`."""
        assert self._proxies is not None, "this cluster is not partitionable"
        self._proxies.heal()
        self._cuts.clear()

    def mend(self) -> None:
        """Undo all cuts, full disks and pauses, start the brokers that are down, and wait until all replicas are in sync."""
        if self._proxies is not None:
            self.heal()
        for node_id in self.ids:
            self.free_disk(node_id)
            self.resume(node_id)
        down_ids = [node_id for node_id in self.ids if not self.brokers[node_id].running]
        if down_ids:
            self.start(*down_ids)
        self.wait_until_in_sync()

    # Inspecting the cluster.

    def metadata(self, *topics: str) -> MetadataResponse:
        """Return any live broker's Metadata response for these topics, or for all topics if none is named."""
        with self._connect() as connections:
            return connections.metadata(list(topics) if topics else None)

    def leader_of(self, topic: str, partition: int, timeout_s: float = WAIT_TIMEOUT_S) -> int:
        """Return the node id of a partition's leader, waiting until it has one.

        After `timeout_s`, raises LookupError if the partition does not exist, and TimeoutError if it has no leader.
        """
        leader_id: int | None = None  # None: the partition does not exist; -1: it has no leader

        def check() -> bool:
            nonlocal leader_id
            states = [state for described in self.metadata(topic).topics for state in described.partitions]
            leader_id = next((state.leader_id for state in states if state.partition_index == partition), None)
            return leader_id is not None and leader_id >= 0

        try:
            self._wait(check, f"{topic}-{partition} has no leader", timeout_s)
        except TimeoutError as error:
            if leader_id is None:
                raise LookupError(f"after {timeout_s} s: partition {partition} of topic {topic!r} does not exist") from error
            raise
        assert leader_id is not None
        return leader_id

    def isr_of(self, topic: str, partition: int) -> list[int]:
        """Return the sorted node ids of a partition's ISR, or an empty list if the partition does not exist."""
        states = [state for described in self.metadata(topic).topics for state in described.partitions]
        return next((sorted(state.isr_nodes) for state in states if state.partition_index == partition), [])

    def wait_until_in_sync(self, timeout_s: float = WAIT_TIMEOUT_S) -> None:
        """Wait until every partition has a leader and all its replicas in the ISR. Raises TimeoutError after `timeout_s`."""

        def check() -> bool:
            with self._connect() as connections:
                responses = [connections.metadata(None)]
                listed_ids = {broker.node_id for broker in responses[0].brokers}
                # A broker that was just resumed or reconnected has stale metadata, so the others must confirm its response.
                for node_id, process in self.brokers.copy().items():
                    if node_id in listed_ids and process.running and not process.paused and not self.is_cut:
                        responses.append(connections.node(node_id).ask(MetadataRequest(topics=None), MetadataResponse))
            if any({broker.node_id for broker in response.brokers} != listed_ids for response in responses):
                return False
            states = [state for response in responses for topic in response.topics for state in topic.partitions]
            return all(len(state.isr_nodes) == len(state.replica_nodes) and state.leader_id >= 0 for state in states)

        self._wait(check, "replicas are out of sync", timeout_s)

    def controller_id(self) -> int:
        """Return the node id of the active controller, waiting until there is one. Raises TimeoutError after a minute.

        This uses DescribeQuorum, because a Metadata response names an arbitrary broker as the controller, as in Kafka.
        """
        leader_id = -1

        def check() -> bool:
            nonlocal leader_id
            leader_id = self.controller_seen_by(self.healthiest_servers)
            return leader_id >= 0

        self._wait(check, "no controller is active")
        return leader_id

    def transaction_coordinator_of(self, transactional_id: str) -> int:
        """Return the node id of a transactional id's coordinator, waiting until there is one. The id may still be unused."""
        node_id = -1

        def check() -> bool:
            nonlocal node_id
            with self._connect() as connections:
                node_id = connections.transaction_coordinator(transactional_id).node_id
            # For a moment after a kill, the other brokers still name the dead one.
            return node_id in self.brokers and self.brokers[node_id].running

        self._wait(check, f"the transactional id {transactional_id!r} has no coordinator")
        return node_id

    def controller_seen_by(self, bootstrap_servers: str) -> int:
        """Return the active controller according to the first of these brokers that responds, or -1 if it knows none."""
        topic = TopicData(topic_name=CLUSTER_METADATA, partitions=[PartitionData(partition_index=0)])
        with self._connect(bootstrap_servers) as connections:
            response = connections.any().ask(DescribeQuorumRequest(topics=[topic]), DescribeQuorumResponse)
        states = [state for described in response.topics for state in described.partitions if state.error_code == ErrorCode.NONE]
        return states[0].leader_id if states else -1

    def _wait(self, check: Callable[[], bool], what: str, timeout_s: float = WAIT_TIMEOUT_S) -> None:
        wait_until(check, f"after {timeout_s} s: {what}", timeout_s, POLL_S, retry_on=(Failure, KafkaError))
