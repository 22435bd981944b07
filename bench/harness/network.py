"""Runs three brokers in separate network namespaces, joined by a Linux bridge that can drop all packets of one of them.

This simulates a network partition. It differs from killing a broker, which closes its connections, and from suspending one, whose
kernel still acknowledges packets. It needs Linux, root and iproute2. The namespaces are anonymous, so they disappear with their
last thread or process.
"""

import ctypes
import os
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import TracebackType
from typing import TypeVar

from peers.apache_kafka import CLUSTER_ID, KafkaNode
from tinykraft.testing import BrokerProcess

from bench.harness.brokers import REPLICATED

NODES = (1, 2, 3)
CLIENT_PORT, CONTROLLER_PORT = 9092, 9093
CLONE_NEWNET = 0x40000000
# States of a port of a Linux bridge.
DROPPING, FORWARDING = "0", "3"
T = TypeVar("T")


class NamespacesUnavailable(Exception):
    """This machine cannot create network namespaces; the message says why."""


def run_in_network(namespace: int, action: Callable[[], T]) -> T:
    """Run `action` in a new thread that has joined the network namespace, and return its result or raise its error."""
    done: list[T] = []
    failed: list[BaseException] = []

    def run() -> None:
        try:
            _system_call("setns", namespace, CLONE_NEWNET)
            done.append(action())
        except BaseException as error:  # noqa: BLE001 - raised below
            failed.append(error)

    # A daemon thread, so that Ctrl-C does not have to wait for it.
    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    thread.join()
    if failed:
        raise failed[0]
    return done[0]


def new_network() -> int:
    """Create a network namespace with only loopback, and return its file descriptor. Raises NamespacesUnavailable."""
    made: list[int] = []
    refused: list[OSError] = []

    def make() -> None:
        try:
            _system_call("unshare", CLONE_NEWNET)
            made.append(os.open("/proc/thread-self/ns/net", os.O_RDONLY))
        except OSError as error:
            refused.append(error)

    thread = threading.Thread(target=make)
    thread.start()
    thread.join()
    if refused:
        raise NamespacesUnavailable(f"a network namespace needs Linux and root: {refused[0].strerror}")
    run_in_network(made[0], lambda: _ip("link", "set", "lo", "up"))
    return made[0]


def _system_call(name: str, *arguments: int) -> None:
    """Call `unshare` or `setns` in libc; the `os` module has them only from Python 3.12 on."""
    function = getattr(ctypes.CDLL(None, use_errno=True), name, None)
    if function is None:
        raise OSError(0, f"the system has no {name}")
    if function(*arguments):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def _ip(*arguments: str) -> None:
    _run("ip", *arguments)


def _run(*command: str) -> None:
    """Run an iproute2 command. Raises NamespacesUnavailable if it is not installed or fails."""
    if shutil.which(command[0]) is None:
        raise NamespacesUnavailable(f"{command[0]} (iproute2) is not installed")
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise NamespacesUnavailable(f"{' '.join(command)}: {done.stderr.strip()}")


def address(node_id: int) -> str:
    return f"10.0.0.{node_id}"


class SwitchedCluster:
    """Three brokers of the side `name` on a bridge. Start and use them through `run_in_network(cluster.switch, ...)`."""

    replication_factor = len(NODES)

    def __init__(self, name: str) -> None:
        self.name = name
        self.started_at = 0.0
        self.switch = new_network()
        self.directory = Path(tempfile.mkdtemp(prefix="board-bench-"))
        self._networks: dict[int, int] = {}
        self._nodes: dict[int, BrokerProcess | KafkaNode] = {}

    @property
    def bootstrap_servers(self) -> str:
        return ",".join(f"{address(node_id)}:{CLIENT_PORT}" for node_id in NODES)

    @property
    def pids(self) -> list[int]:
        return [node.pid for node in self._nodes.values()]

    def __enter__(self) -> "SwitchedCluster":
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        for node in self._nodes.values():
            node.kill()
        for network in (self.switch, *self._networks.values()):
            os.close(network)
        shutil.rmtree(self.directory, ignore_errors=True)

    def start(self) -> None:
        """Start all brokers at the same time."""
        _ip("link", "add", "switch", "type", "bridge")
        _ip("address", "add", f"{address(100)}/24", "dev", "switch")
        _ip("link", "set", "switch", "up")
        for node_id in NODES:
            self._connect(node_id)
            self._nodes[node_id] = self._node(node_id)
        self.started_at = time.monotonic()
        with ThreadPoolExecutor(len(NODES)) as starts:
            # Raises what one of them has raised.
            list(starts.map(lambda peer_id: run_in_network(self._networks[peer_id], self._nodes[peer_id].start), NODES))

    def _connect(self, node_id: int) -> None:
        """Connect a new network to the switch."""
        network = self._networks[node_id] = new_network()
        place = f"/proc/{os.getpid()}/fd/{network}"
        _ip("link", "add", f"port{node_id}", "type", "veth", "peer", "name", "cable", "netns", place)
        _ip("link", "set", f"port{node_id}", "master", "switch", "up")

        def configure() -> None:
            _ip("address", "add", f"{address(node_id)}/24", "dev", "cable")
            _ip("link", "set", "cable", "up")

        run_in_network(network, configure)

    def _node(self, node_id: int) -> BrokerProcess | KafkaNode:
        """Create a broker without starting it; both sides accept the same settings."""
        directory = self.directory / str(node_id)
        clients = f"PLAINTEXT://{address(node_id)}:{CLIENT_PORT}"
        settings = REPLICATED | {
            "node.id": str(node_id),
            "process.roles": "broker,controller",
            "listeners": f"{clients},CONTROLLER://{address(node_id)}:{CONTROLLER_PORT}",
            "advertised.listeners": clients,
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{peer_id}@{address(peer_id)}:{CONTROLLER_PORT}" for peer_id in NODES),
            "log.dirs": str(directory / "data"),
        }
        if self.name == "ours":
            return BrokerProcess(settings, directory, port=CLIENT_PORT, cluster_id=CLUSTER_ID)
        node = KafkaNode(directory, as_shipped=True)
        node.format(settings)
        return node

    def cut(self, node_id: int) -> None:
        """Drop all packets from and to this broker, without closing its connections."""
        _run("bridge", "link", "set", "dev", f"port{node_id}", "state", DROPPING)

    def join(self, node_id: int) -> None:
        _run("bridge", "link", "set", "dev", f"port{node_id}", "state", FORWARDING)
