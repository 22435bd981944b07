"""Tests the TCP proxies between test brokers: they forward data, hold it back while a route is cut, and then resume."""

import socket
from collections.abc import Iterator

import pytest
from tinykraft.testing.proxies import Proxies
from tinykraft.testing.settings import HOST

TIMEOUT_S = 10.0
# A route counts as cut if nothing arrives for this long.
SILENCE_S = 0.2


class World:
    """A listening socket with a proxy route from node 1 to node 2. A second route, from 2 to 1, has no listener."""

    def __init__(self) -> None:
        self.server = socket.create_server((HOST, 0))
        self.server.settimeout(TIMEOUT_S)
        self.proxies = Proxies()
        port = int(self.server.getsockname()[1])
        self.there = self.proxies.add(1, 2, port)  # The proxy's port for the route from 1 to 2.
        with socket.create_server((HOST, 0)) as nobody:
            self.nowhere = self.proxies.add(2, 1, int(nobody.getsockname()[1]))
        self.proxies.start()
        self.open: list[socket.socket] = [self.server]

    def connect(self, port: int | None = None) -> socket.socket:
        made = socket.create_connection((HOST, port or self.there), TIMEOUT_S)
        self.open.append(made)
        return made

    def pair(self) -> tuple[socket.socket, socket.socket]:
        """Connect over the proxy, and return the client's socket (near) and the server's socket (far)."""
        near = self.connect()
        far, _ = self.server.accept()
        far.settimeout(TIMEOUT_S)
        self.open.append(far)
        return near, far

    def close(self) -> None:
        for connection in self.open:
            connection.close()
        self.proxies.stop()


@pytest.fixture
def world() -> Iterator[World]:
    made = World()
    yield made
    made.close()


def silent(end: socket.socket) -> bool:
    end.settimeout(SILENCE_S)
    try:
        end.recv(1)
    except TimeoutError:
        return True
    finally:
        end.settimeout(TIMEOUT_S)
    return False


def test_bytes_pass_both_ways(world: World) -> None:
    near, far = world.pair()
    near.sendall(b"question")
    assert far.recv(100) == b"question"
    far.sendall(b"answer")
    assert near.recv(100) == b"answer"


@pytest.mark.parametrize("ends", ["near", "far"])
def test_closing_a_connection_is_forwarded(world: World, ends: str) -> None:
    near, far = world.pair()
    ending, other = (near, far) if ends == "near" else (far, near)
    ending.close()
    assert other.recv(1) == b""


def test_cut_route_holds_data_back_until_it_is_healed(world: World) -> None:
    near, far = world.pair()
    world.proxies.cut(1, 2)
    near.sendall(b"late")
    far.sendall(b"too")
    assert silent(far)
    assert silent(near)
    world.proxies.heal()
    assert far.recv(100) == b"late"
    assert near.recv(100) == b"too"


def test_new_connection_over_a_cut_route_waits_until_it_is_healed(world: World) -> None:
    world.proxies.cut(1, 2)
    near = world.connect()
    near.sendall(b"hello")
    world.server.settimeout(SILENCE_S)
    with pytest.raises(TimeoutError):
        world.server.accept()
    world.server.settimeout(TIMEOUT_S)
    world.proxies.heal()
    far, _ = world.server.accept()
    world.open.append(far)
    assert far.recv(100) == b"hello"


def test_cutting_one_route_leaves_the_others_open(world: World) -> None:
    near, far = world.pair()
    world.proxies.cut(2, 1)
    near.sendall(b"question")
    assert far.recv(100) == b"question"


def test_connection_is_closed_at_once_if_the_target_is_not_listening(world: World) -> None:
    assert world.connect(world.nowhere).recv(1) == b""


def test_stop_closes_a_connection_that_waits_for_a_cut_route() -> None:
    proxies = Proxies()
    with socket.create_server((HOST, 0)) as server:
        port = proxies.add(1, 2, server.getsockname()[1])
        proxies.start()
        proxies.cut(1, 2)
        with socket.create_connection((HOST, port), TIMEOUT_S) as near:
            assert silent(near)
            proxies.stop()
            assert near.recv(1) == b""
