"""Tests which addresses `tinykraft start` binds for listeners and metrics that name no host."""

import shutil
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from tinykraft.cli.commands.node import start

EVERY = ""  # The host that stands for every interface.
LOCAL = "localhost"
Hosts = Callable[..., list[str]]


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Hosts:
    """A function that takes overrides, and returns the hosts that a node would bind for its listeners, and then for metrics."""
    found: list[str] = []

    def run(config, *arguments, metrics, **options) -> None:
        found[:] = [*map(config.bound_host, config.listeners), metrics[0]]

    def bound(*overrides: str, file: str | None = None) -> list[str]:
        arguments = [f"--override={setting}" for setting in (*overrides, f"log.dirs={tmp_path}")]
        if file is not None:
            (tmp_path / "server.properties").write_text(file)
            arguments.append(str(tmp_path / "server.properties"))
        assert start.main([*arguments, "--metrics", ":9404"]) == 0
        return found

    monkeypatch.setattr(start, "run", run)
    monkeypatch.setattr(socket, "getfqdn", lambda: "b2.example")
    return bound


@pytest.mark.parametrize(
    ("overrides", "expected"),
    [
        ([], [LOCAL, LOCAL, LOCAL]),
        (["listeners=PLAINTEXT://:19092,CONTROLLER://:19093"], [LOCAL, LOCAL, LOCAL]),
        (["listeners=PLAINTEXT://:0,CONTROLLER://:0"], [LOCAL, LOCAL, LOCAL]),
        (["listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://:9093"], ["0.0.0.0", LOCAL, EVERY]),
        (["advertised.listeners=PLAINTEXT://127.0.0.2:9092"], ["127.0.0.2", LOCAL, LOCAL]),
        (["advertised.listeners=PLAINTEXT://b1.example:9092"], [EVERY, LOCAL, EVERY]),
        (["advertised.listeners=PLAINTEXT://b1.example:9092,CONTROLLER://b1.example:9093"], [EVERY, EVERY, EVERY]),
        (["controller.quorum.voters=1@b1.example:9093,2@b2.example:9093"], [EVERY, EVERY, EVERY]),
        (["controller.quorum.voters=1@127.0.0.1:9093,2@127.0.0.1:9095"], ["127.0.0.1", "127.0.0.1", LOCAL]),
        (["process.roles=controller"], [LOCAL, LOCAL]),
        (["process.roles=broker", "controller.quorum.voters=1@localhost:9093"], [LOCAL, LOCAL]),
        (["process.roles=broker", "controller.quorum.voters=1@b1.example:9093"], [EVERY, EVERY]),
    ],
)
def test_listener_is_on_loopback_if_it_is_advertised_there(hosts: Hosts, overrides: list[str], expected: list[str]) -> None:
    assert hosts(*overrides) == expected


def test_listeners_of_a_file_are_bound_as_by_kafka(hosts: Hosts) -> None:
    assert hosts(file="node.id=1") == [LOCAL, LOCAL, LOCAL]
    assert hosts(file="node.id=1\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093") == [EVERY, EVERY, EVERY]


def test_container_listens_on_every_interface(hosts: Hosts, monkeypatch: pytest.MonkeyPatch, capsys) -> None:
    monkeypatch.setenv("TINYKRAFT_ALL_INTERFACES", "1")
    assert hosts() == [EVERY, EVERY, EVERY]
    monkeypatch.setenv("TINYKRAFT_ALL_INTERFACES", "yes")
    assert start.main([]) == 1
    assert "TINYKRAFT_ALL_INTERFACES=yes is not allowed: it takes 0 or 1" in capsys.readouterr().err


# It prints the listening sockets of a broker without settings, and asks that broker at each of its addresses.
IN_A_NAMESPACE = """
ip link set lo up
[ $# = 1 ] || ip address delete ::1 dev lo
"$0" -m tinykraft.cli.main start --override "log.dirs=$1" --metrics :9404 > "$1.out" &
trap "kill $!; wait" EXIT
until grep -qs ^ready "$1.out"; do kill -0 $! || exit 1; sleep 0.05; done
ss --no-header --listening --tcp --numeric | awk '{print $4}'
"$0" -m tinykraft.cli.main topics --list --bootstrap-server "${2:-[::1]}:9092" > /dev/null
"""


@pytest.mark.full
@pytest.mark.parametrize("addresses", [["127.0.0.1", "[::1]"], ["127.0.0.1"]], ids=["with IPv6", "without IPv6"])
def test_bare_broker_listens_only_at_the_addresses_of_localhost(tmp_path: Path, addresses: list[str]) -> None:
    if (
        not all(map(shutil.which, ["unshare", "ip", "ss"]))
        or subprocess.run(["unshare", "--net", "true"], check=False).returncode
    ):
        pytest.skip("a network namespace needs Linux, iproute2 and root")
    arguments = [sys.executable, tmp_path / "data", *([] if len(addresses) > 1 else addresses)]
    command = ["unshare", "--net", "sh", "-ec", IN_A_NAMESPACE, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    assert set(done.stdout.split()) == {f"{address}:{port}" for address in addresses for port in (9092, 9093, 9404)}
