"""The handlers of `tinykraft test-cluster`'s HTTP control API that break, add and remove nodes, and cut the network between them.

Starting and stopping lock only the node concerned, because a starting node waits until other calls have started the other
controllers. Killing, pausing and resuming take no lock, so that they can interrupt a start that is waiting.
"""

import re
import threading
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

from tinykraft.config.sources import BOOTSTRAP_SERVERS, VOTERS
from tinykraft.testing.cluster import BROKER, Cluster
from tinykraft.testing.command.routing import Routes, Settings, as_texts
from tinykraft.testing.command.supervisor import say
from tinykraft.testing.process import BrokerProcess, NotRunningError

NODES_MAX = 32
# The settings that users may not override: with other values, the command could not reach its nodes or remove their data.
OWN_SETTINGS = {
    *("node.id", "broker.id", "process.roles", "listeners", "advertised.listeners", VOTERS, BOOTSTRAP_SERVERS),
    *("log.dir", "log.dirs", "metadata.log.dir"),
}
WARNING = re.compile(r"\] WARNING (.*) \(tinykraft\.(?:config|sasl)\)$", re.MULTILINE)  # "[time] WARNING text (logger)"


def check_nodes(count: int, settings: Mapping[str, object]) -> None:
    """Raise ValueError unless the command can run `count` nodes, with these settings."""
    if count > NODES_MAX:
        raise ValueError(f"a test cluster has at most {NODES_MAX} nodes, not {count}")
    if reserved_names := OWN_SETTINGS.intersection(settings):
        hint = ", and use --port for a fixed port" if "listeners" in reserved_names else ""
        raise ValueError(f"the command chooses {min(reserved_names)} for each node; leave that setting out{hint}")


def show_warnings(nodes: Iterable[BrokerProcess]) -> None:
    """Copy the warnings about settings from the nodes' logs to standard error, each once."""
    for text in dict.fromkeys(text for node in nodes for text in WARNING.findall(node.log_path.read_text("utf-8", "replace"))):
        say(f"warning: {text}")


class NodeCalls:
    """The handlers of these calls, for a cluster that has been started. They run concurrently, each on its own thread."""

    def __init__(self, cluster: Cluster, *, partitionable: bool) -> None:
        self._cluster = cluster
        self._is_partitionable = partitionable
        self._locks: dict[int, threading.RLock] = {}
        self._membership = threading.Lock()  # Lets only one call at a time add or remove a node.

    def routes(self) -> Routes:
        actions: dict[str, Callable[[int], None]] = {
            "kill": lambda node_id: self._node(node_id).kill(),
            "stop": self._stop,
            "start": self._start,
            "restart": self._restart,
            "pause": self._pause,
            "resume": self._cluster.resume,
            "fill-disk": self._cluster.fill_disk,
            "free-disk": self._cluster.free_disk,
        }
        return {
            "GET /nodes": self._describe_all,
            "POST /nodes": self._add,
            "DELETE /nodes/{node_id}": self._remove,
            **{f"POST /nodes/{{ids}}/{name}": partial(self._each, action) for name, action in actions.items()},
            "POST /network/partition": self._partition,
            "POST /network/cut": self._cut,
            "POST /network/heal": self._heal,
        }

    def mend(self) -> None:
        """Undo all failures: heal the network, free full disks, resume paused nodes, and start stopped ones under their locks."""
        if self._is_partitionable:
            self._heal()
        for action in (self._cluster.free_disk, self._cluster.resume, self._start):
            self._in_parallel(action, list(self._cluster.joined_nodes))

    def _node(self, node_id: int) -> BrokerProcess:
        # A node that is still being added counts as unknown, so that no other call interferes with its start.
        if node_id not in (nodes := self._cluster.joined_nodes):
            raise LookupError(f"there is no node {node_id}; the nodes are {list(nodes)}")
        return nodes[node_id]

    def _lock(self, node_id: int) -> "threading.RLock":
        return self._locks.setdefault(node_id, threading.RLock())

    def _each(self, action: Callable[[int], None], ids: str) -> None:
        if not re.fullmatch("[0-9]+(,[0-9]+)*", ids):
            raise ValueError(f"{ids!r} is not a node id, or several as in 1,2,3")
        self._in_parallel(action, sorted(set(map(int, ids.split(",")))))

    def _in_parallel(self, action: Callable[[int], None], node_ids: list[int]) -> None:
        for node_id in node_ids:
            self._node(node_id)  # Raises LookupError for an unknown id, before any node is touched.
        with ThreadPoolExecutor(len(node_ids)) as pool:
            for future in [pool.submit(action, node_id) for node_id in node_ids]:
                future.result()

    def _start(self, node_id: int) -> None:
        with self._lock(node_id):
            if (node := self._node(node_id)).paused:
                raise RuntimeError(f"node {node_id} is paused; resume it instead")
            if not node.running:
                node.start()

    def _stop(self, node_id: int) -> None:
        with self._lock(node_id):
            self._node(node_id).stop()

    def _restart(self, node_id: int) -> None:
        with self._lock(node_id):
            self._stop(node_id)
            self._start(node_id)

    def _pause(self, node_id: int) -> None:
        with suppress(NotRunningError):
            self._node(node_id).pause()
        if not self._node(node_id).running:
            raise RuntimeError(f"node {node_id} is down; start it first")

    def _describe_all(self) -> dict[str, object]:
        nodes = [self._describe(node_id, node) for node_id, node in self._cluster.joined_nodes.items()]
        return {"bootstrap_servers": self._cluster.bootstrap_servers, "nodes": nodes}

    def _describe(self, node_id: int, node: BrokerProcess) -> dict[str, object]:
        pid = None
        with suppress(NotRunningError):  # Another call may kill the node between `running` and `pid`.
            pid = node.pid if node.running else None
        state = "down" if pid is None else "paused" if node.paused else "running"
        roles = node.settings["process.roles"]
        return {"node_id": node_id, "roles": roles, "address": node.bootstrap_servers, "pid": pid, "state": state}

    def _add(self, roles: str = BROKER, rack: str | None = None, settings: Settings | None = None) -> dict[str, object]:
        with self._membership:
            check_nodes(len(self._cluster.joined_nodes) + 1, settings or {})
            node_id = self._cluster.add_node(roles, rack=rack, settings=as_texts(settings))
            if settings:
                show_warnings([self._node(node_id)])
            return self._describe(node_id, self._node(node_id))

    def _remove(self, node_id: int) -> None:
        # Leave the node's lock free: if it is down with a partition's only replica, another call must be able to start it.
        with self._membership:
            node = self._node(node_id)
            try:
                self._cluster.remove_node(node_id)
            finally:
                if node_id not in self._cluster.joined_nodes:
                    # Kill the removed node, in case another call has started it again meanwhile.
                    with self._lock(node_id):
                        node.kill()

    def _partition(self, groups: list[list[int]]) -> None:
        self._check_network([node_id for group in groups for node_id in group])
        if len(groups) < 2 or not all(groups):
            raise ValueError(f"groups takes two or more lists of node ids, as in [[1],[2,3]]; not {groups}")
        self._cluster.partition(*groups)

    def _cut(self, source: int, target: int) -> None:
        self._check_network([source, target])
        self._cluster.cut(source, target)

    def _heal(self) -> None:
        self._check_network([])
        self._cluster.heal()

    def _check_network(self, node_ids: list[int]) -> None:
        if not self._is_partitionable:
            raise RuntimeError("the network of this cluster cannot be cut; start the command with --partitionable")
        for node_id in node_ids:
            self._node(node_id)  # Raises LookupError for an unknown id.
        if len(set(node_ids)) < len(node_ids):
            raise ValueError("a node cannot be cut off from itself; name each node once")
