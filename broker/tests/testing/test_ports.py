"""Ports that a server can have, and have again."""

import socket
import subprocess
import sys
from pathlib import Path

import pytest
from tinykraft.testing import ports
from tinykraft.testing.ports import FIRST_PORT, TRIED, claim_all, free_ports
from tinykraft.testing.settings import HOST


@pytest.fixture
def outgoing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    file = tmp_path / "ip_local_port_range"
    monkeypatch.setattr(ports, "OUTGOING", file)
    return file


def test_they_are_different_and_below_those_of_outgoing_connections(outgoing: Path) -> None:
    outgoing.write_text("32768\t60999\n")
    found = free_ports(50)
    assert len(set(found)) == 50
    assert all(FIRST_PORT <= port < 32768 for port in found)


def test_one_that_is_taken_is_passed_over(outgoing: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    taken, free = free_ports(2)
    monkeypatch.setattr(ports, "_own", set())
    with socket.create_server((HOST, taken)):
        monkeypatch.setattr(ports, "_candidates", lambda: iter([taken, free]))
        assert free_ports(1) == [free]


def test_none_is_given_twice(outgoing: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first server may not have started when the second asks."""
    first, second = free_ports(2)
    monkeypatch.setattr(ports, "_own", {first})
    monkeypatch.setattr(ports, "_candidates", lambda: iter([first, second]))
    assert free_ports(1) == [second]


def test_what_another_session_was_given_is_its_own_until_it_ends(outgoing: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Nobody listens there yet, or any more."""
    program = "from tinykraft.testing.ports import free_ports; print(free_ports(1)[0], flush=True); input()"
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as other:
        assert other.stdout is not None
        theirs = int(other.stdout.readline())
        ours = free_ports(1)[0]
        monkeypatch.setattr(ports, "_own", set())
        monkeypatch.setattr(ports, "_candidates", lambda: iter([theirs, ours]))
        assert free_ports(1) == [ours]
        other.communicate("\n")
    assert free_ports(1) == [theirs]


def test_where_all_are_for_outgoing_connections_the_kernel_chooses(outgoing: Path) -> None:
    outgoing.write_text("1024\t65535\n")
    assert len(set(free_ports(5))) == 5


def test_a_system_that_does_not_say_its_range_is_taken_to_have_the_usual_one(outgoing: Path) -> None:
    assert all(FIRST_PORT <= port < ports.OUTGOING_BY_DEFAULT for port in free_ports(20))


def test_too_many_are_an_error(outgoing: Path) -> None:
    outgoing.write_text("32768\t60999\n")
    with pytest.raises(OSError, match=f"found no {TRIED + 1} free ports on {HOST}"):
        free_ports(TRIED + 1)


@pytest.mark.full
def test_a_block_of_ports_is_reserved_whole_or_not_at_all_and_can_be_released(monkeypatch: pytest.MonkeyPatch) -> None:
    def is_free_for_others(port: int) -> bool:
        program = f"from tinykraft.testing.ports import claim; claim({port})"
        return subprocess.run([sys.executable, "-c", program], capture_output=True, check=False).returncode == 0

    first, taken = free_ports(2)
    monkeypatch.setattr(ports, "_own", {taken})
    with pytest.raises(OSError, match="given away"):
        claim_all([first, taken])
    assert is_free_for_others(first)
    with claim_all([first]):
        assert not is_free_for_others(first)
    assert is_free_for_others(first)
