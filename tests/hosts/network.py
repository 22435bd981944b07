"""Test hosts on a private network: each is a network namespace, joined to the others by a bridge, with faults on its links.

The bridge, the taps and the firewall rules are in a namespace of their own, called the switch, which has no route out. No
namespace has a name, so the kernel removes each one with its last process and descriptor, also after a crash of the test.

A thread that has entered a host opens its sockets there. Threads and processes that it starts meanwhile stay there for good.
"""

import os
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from hosts.namespaces import CLONE_NEWNET, COMMAND_TIMEOUT_SECONDS, join, open_namespace, private_mounts, returning, run, unshare
from waiting import wait_until

# Reserved for documentation (RFC 5737), so no real host has one of these addresses.
SUBNET = "192.0.2"
PACKAGES = {
    "ip": "iproute2",
    "nft": "nftables",
    "vde_switch": "vde-switch",
    "wirefilter": "vde-wirefilter",
    "mkfs.ext4": "e2fsprogs",
    "setpriv": "util-linux",
    "unshare": "util-linux",
}


def why_unavailable() -> str | None:
    """Return why this machine cannot have test hosts, or None if it can."""
    if missing := [package for program, package in PACKAGES.items() if shutil.which(program) is None]:
        return f"the packages {', '.join(missing)} are not installed"
    if subprocess.run(["unshare", "--net", "--mount", "true"], capture_output=True, check=False).returncode:
        return "this user may not create namespaces; run the tests as root"
    if missing := [device for device in ("/dev/net/tun", "/dev/loop-control") if not os.path.exists(device)]:
        return f"this machine lacks the devices {', '.join(missing)}"
    return None


class Host:
    """A network namespace. All hosts of a network share one mount namespace, and so one /etc/hosts."""

    def __init__(self, name: str, mounts: int) -> None:
        self.name, self._mounts = name, mounts
        # Its address, and the name of its port on the switch.
        self.address = self.port = ""
        with returning():
            unshare(CLONE_NEWNET)
            self.namespace = open_namespace("net")

    @contextmanager
    def entered(self) -> Iterator[None]:
        with returning():
            join(self.namespace, self._mounts)
            yield

    def ip(self, *commands: str) -> None:
        with self.entered():
            run("ip", "-batch", "-", stdin="\n".join(commands))


class Network:
    """A context manager. Inside it, the calling thread is on the host `operator`, which no fault concerns."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.hosts: dict[str, Host] = {}
        self._names = directory / "hosts"
        self._last_number = 0
        self._cleanup = ExitStack()

    def __enter__(self) -> "Network":
        with ExitStack() as on_failure:
            on_failure.push(self._cleanup)
            self._make_mount_namespace()
            self._switch = self._make_host("switch")
            self._switch.ip("link add name switch type bridge", "link set switch up")
            self._nft("add table bridge faults", "add chain bridge faults links { type filter hook forward priority 0; }")
            self._cleanup.enter_context(self.host("operator").entered())
            on_failure.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._cleanup.close()

    def _make_mount_namespace(self) -> None:
        """Names are looked up in a file of the test, and never at the machine's name server."""
        self._names.touch()
        sources = self.directory / "nsswitch.conf"
        sources.write_text("passwd: files\ngroup: files\nhosts: files\n")
        with private_mounts():
            run("mount", "--bind", self._names, "/etc/hosts")
            run("mount", "--bind", sources, "/etc/nsswitch.conf")
            self._mounts = open_namespace("mnt")
        self._cleanup.callback(os.close, self._mounts)

    def _make_host(self, name: str) -> Host:
        host = Host(name, self._mounts)
        self._cleanup.callback(os.close, host.namespace)
        return host

    def host(self, name: str) -> Host:
        """Return the host of this name, which is created on first use."""
        if name not in self.hosts:
            self.replace(name)
        return self.hosts[name]

    def replace(self, name: str) -> Host:
        """Give the name to a new host with a new address. A host that had the name stays on the network."""
        self._last_number += 1
        host = self.hosts[name] = self._make_host(name)
        host.address, host.port = f"{SUBNET}.{self._last_number}", f"port{self._last_number}"
        self._switch.ip(
            f"link add name {host.port} type veth peer name eth0 netns /proc/{os.getpid()}/fd/{host.namespace}",
            f"link set {host.port} master switch up",
        )
        host.ip("link set lo up", f"address add {host.address}/24 dev eth0", "link set eth0 up")
        lines = ["127.0.0.1 localhost\n", *(f"{known.address} {known.name}\n" for known in self.hosts.values())]
        # The file is overwritten in place, because a lookup must never find it empty. It only grows.
        with self._names.open("r+") as file:
            file.write("".join(lines))
        return host

    # Faults. Packets are dropped in the switch, so that no sender gets an error from its own kernel.

    def lose(self, percent: int) -> None:
        """Drop this share of all IP packets, at random."""
        self._drop(f"ether type ip numgen random mod 100 < {percent}")

    def block(self, source: Host, target: Host, ports: Iterable[int] = ()) -> None:
        """Drop the packets from `source` to `target`. With `ports`, connections that `target` opens to `source` still work."""
        listed = ", ".join(map(str, ports))
        self._drop(f"ip saddr {source.address} ip daddr {target.address}" + (f" tcp dport {{ {listed} }}" if listed else ""))

    def silence(self, host: Host) -> None:
        """Drop all IP packets from and to a host. It still answers ARP, so nothing but a timeout tells that it is gone."""
        self._drop(f"ip saddr {host.address}")
        self._drop(f"ip daddr {host.address}")

    def dropped(self) -> int:
        """Return how many packets were dropped since the last `heal`."""
        words = self._nft("list chain bridge faults links").split()
        return sum(int(words[index + 1]) for index, word in enumerate(words) if word == "packets")

    def heal(self) -> None:
        """Stop dropping packets. Delays stay."""
        self._nft("flush chain bridge faults links")

    def _drop(self, condition: str) -> None:
        self._nft(f"add rule bridge faults links {condition} counter drop")

    def _nft(self, *commands: str) -> str:
        with self._switch.entered():
            return run("nft", "-f", "-", stdin="\n".join(commands) + "\n")

    def delay(self, host: Host, milliseconds: int, jitter_ms: int) -> None:
        """Delay both directions of a host's link, through vde's wirefilter, which needs no netem in the kernel."""
        inner, outer, bridge = f"{host.port}in", f"{host.port}out", f"{host.port}br"
        self._switch.ip(
            *(f"tuntap add name {tap} mode tap" for tap in (inner, outer)),
            f"link add name {bridge} type bridge",
            f"link set {bridge} up",
            f"link set {inner} master {bridge} up",
            f"link set {outer} master switch up",
        )
        # The path of a socket may have only 107 bytes, which a test's own directory can exceed.
        hub = Path(self._cleanup.enter_context(tempfile.TemporaryDirectory(prefix="vde-"))) / "hub"
        self._start_in_switch("vde_switch", "--hub", "--tap", inner, "--sock", str(hub))
        wait_until((hub / "ctl").exists, "vde_switch listens")
        self._start_in_switch("wirefilter", "-v", f"{hub}:tap://{outer}", "-d", f"{milliseconds}+{jitter_ms}")
        with self._switch.entered():
            wait_until(lambda: "LOWER_UP" in run("ip", "link", "show", outer), "wirefilter has opened its tap")
        self._switch.ip(f"link set {host.port} master {bridge}")

    def _start_in_switch(self, *command: str) -> None:
        # Both programs read commands from their standard input, so it has to stay open.
        with self._switch.entered(), (self.directory / "vde.log").open("a") as log:
            arguments = ["setpriv", "--pdeathsig", "KILL", *command]
            process = subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=log, stderr=log)
        self._cleanup.enter_context(process)
        self._cleanup.callback(process.kill)


def private_network(directory: Path) -> Network:
    """Return a network to enter, or skip the test if this machine cannot have one."""
    if reason := why_unavailable():
        pytest.skip(f"Separate hosts: {reason}")
    return Network(directory)


def connect_seconds(host: Host) -> float:
    """Return the time of one round trip to a host, measured with a connection that it refuses."""
    began = time.monotonic()
    with socket.socket() as probe:
        probe.settimeout(COMMAND_TIMEOUT_SECONDS)
        probe.connect_ex((host.address, 1))
    return time.monotonic() - began
