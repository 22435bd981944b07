"""Runs three brokers on separate hosts: network namespaces, joined by a router that delays packets or drops those of one host.

Dropping them simulates a network partition. It differs from killing a broker, which closes its connections, and from suspending
one, whose kernel still acknowledges packets. It needs Linux, root and iproute2. The namespaces are anonymous, so they disappear
with their last thread or process.
"""

import ctypes
import fcntl
import os
import shutil
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Self, TypeVar

from peers.apache_kafka import CLUSTER_ID, KafkaNode
from tinykraft.testing import BrokerProcess

from bench.harness.brokers import DEFAULTS, REPLICATED
from bench.harness.requirements import NotRun

NODES, CLIENTS = (1, 2, 3), 100
CLIENT_PORT, CONTROLLER_PORT = 9092, 9093
CLONE_NEWNET = 0x40000000
# From linux/if_tun.h: the flags IFF_TUN, IFF_NO_PI and IFF_VNET_HDR, and the offloads TUN_F_CSUM and TUN_F_TSO4.
TUNSETIFF, TUNSETOFFLOAD, TUN_FLAGS, OFFLOADS = 0x400454CA, 0x400454D0, 0x5001, 0x3
QUEUED_PACKETS_MAX = 10_000
T = TypeVar("T")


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
    """Create a network namespace with only loopback, and return its file descriptor. Raises NotRun."""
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
        raise NotRun(f"a network namespace needs Linux and root: {refused[0].strerror}")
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
    """Run `ip`. Raises NotRun if it is not installed or fails."""
    if shutil.which("ip") is None:
        raise NotRun("ip (iproute2) is not installed")
    done = subprocess.run(["ip", *arguments], capture_output=True, text=True, check=False)
    if done.returncode:
        raise NotRun(f"ip {' '.join(arguments)}: {done.stderr.strip()}")


def address(host: int) -> str:
    return f"10.0.0.{host}"


def _new_device(host: int) -> int:
    """Give this thread's namespace a TUN device with the host's address. It lasts while the returned descriptor is open."""
    try:
        descriptor = os.open("/dev/net/tun", os.O_RDWR)
    except OSError as error:
        raise NotRun(f"separate hosts need /dev/net/tun: {error.strerror}") from error
    fcntl.ioctl(descriptor, TUNSETIFF, struct.pack("16sH22x", b"cable", TUN_FLAGS))
    fcntl.ioctl(descriptor, TUNSETOFFLOAD, OFFLOADS)
    _ip("address", "add", f"{address(host)}/24", "dev", "cable")
    _ip("link", "set", "cable", "txqueuelen", str(QUEUED_PACKETS_MAX), "up")
    # Linux's usual congestion control, whichever this machine has chosen.
    _ip("route", "replace", f"{address(0)}/24", "dev", "cable", "congctl", "cubic")
    return descriptor


class SeparateHosts:
    """Three brokers of the side `name`. Enter and use them inside a `new_network`, which becomes the clients' host.

    Every packet between two of the four hosts takes `delay_ms`.
    """

    replication_factor = len(NODES)

    def __init__(self, name: str, delay_ms: float = 0.0) -> None:
        self.name = name
        self.started_at = 0.0
        self._delay_ms = delay_ms
        self._cleanup = ExitStack()
        self.directory = Path(self._cleanup.enter_context(tempfile.TemporaryDirectory(prefix="board-bench-")))
        self.nodes: dict[int, BrokerProcess | KafkaNode] = {}

    @property
    def bootstrap_servers(self) -> str:
        return ",".join(f"{address(node_id)}:{CLIENT_PORT}" for node_id in NODES)

    @property
    def pids(self) -> list[int]:
        return [node.pid for node in self.nodes.values()]

    def __enter__(self) -> Self:
        """Start all brokers at the same time."""
        with self._cleanup as cleanup:
            networks = {node_id: new_network() for node_id in NODES}
            devices = {node_id: run_in_network(networks[node_id], partial(_new_device, node_id)) for node_id in NODES}
            devices[CLIENTS] = _new_device(CLIENTS)
            for descriptor in (*networks.values(), *devices.values()):
                cleanup.callback(os.close, descriptor)
            command = [sys.executable, "-P", str(Path(__file__).with_name("router.py")), str(self._delay_ms)]
            command += [f"{host}={descriptor}" for host, descriptor in devices.items()]
            self._router = subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0, pass_fds=list(devices.values()))
            cleanup.enter_context(self._router)
            for node_id in NODES:
                self.nodes[node_id] = self._node(node_id)
                cleanup.callback(self.nodes[node_id].kill)
            self.started_at = time.monotonic()
            with ThreadPoolExecutor(len(NODES)) as starts:
                # Raises what one of them has raised.
                list(starts.map(lambda peer_id: run_in_network(networks[peer_id], self.nodes[peer_id].start), NODES))
            self._cleanup = cleanup.pop_all()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self._cleanup.close()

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
            return BrokerProcess(DEFAULTS | settings, directory, port=CLIENT_PORT, cluster_id=CLUSTER_ID)
        node = KafkaNode(directory, as_shipped=True)
        node.format(settings)
        return node

    def cut(self, node_id: int) -> None:
        """Drop all packets from and to this broker, without closing its connections."""
        self._router.stdin.write(bytes([node_id]))

    def join(self, node_id: int) -> None:
        self._router.stdin.write(bytes([0]))
