"""Tests the reservation of free ports for test servers, within one process and between processes.

`free_ports` tries up to TRIED `_candidates` between FIRST_PORT and the kernel's ephemeral range, which is for outgoing
connections. `claim_all` reserves given ports.
"""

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
    """A file that replaces the kernel's file with the ephemeral port range. It does not exist until a test writes it."""
    file = tmp_path / "ip_local_port_range"
    monkeypatch.setattr(ports, "OUTGOING", file)
    return file


def unreserved(count: int) -> list[int]:
    """Return free ports that nobody has reserved."""
    found = free_ports(count)
    for port in found:
        ports._release(port)
    return found


def test_ports_are_distinct_and_below_the_ephemeral_range(outgoing: Path) -> None:
    outgoing.write_text("32768\t60999\n")
    found = free_ports(50)
    assert len(set(found)) == 50
    assert all(FIRST_PORT <= port < 32768 for port in found)


def test_port_in_use_is_skipped(outgoing: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    taken, free = unreserved(2)
    with socket.create_server((HOST, taken)):
        monkeypatch.setattr(ports, "_candidates", lambda: iter([taken, free]))
        assert free_ports(1) == [free]


def test_port_is_never_reserved_twice(outgoing: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first server may not have started when the second asks."""
    (first,), (second,) = free_ports(1), unreserved(1)
    monkeypatch.setattr(ports, "_candidates", lambda: iter([first, second]))
    assert free_ports(1) == [second]


def test_port_reserved_by_another_process_is_skipped_until_it_exits(outgoing: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The reservation holds even while nothing listens on the port."""
    program = "from tinykraft.testing.ports import free_ports; print(free_ports(1)[0], flush=True); input()"
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as other:
        assert other.stdout is not None
        reserved = int(other.stdout.readline())
        (free,) = unreserved(1)
        monkeypatch.setattr(ports, "_candidates", lambda: iter([reserved, free]))
        assert free_ports(1) == [free]
        other.communicate("\n")
    assert free_ports(1) == [reserved]


def test_kernel_chooses_if_all_ports_are_ephemeral(outgoing: Path) -> None:
    outgoing.write_text("1024\t65535\n")
    assert len(set(free_ports(5))) == 5


def test_default_ephemeral_range_is_assumed_if_the_system_has_none(outgoing: Path) -> None:
    assert all(FIRST_PORT <= port < ports.OUTGOING_BY_DEFAULT for port in free_ports(20))


def test_asking_for_too_many_ports_raises_os_error(outgoing: Path) -> None:
    outgoing.write_text("32768\t60999\n")
    with pytest.raises(OSError, match=f"found no {TRIED + 1} free ports on {HOST}"):
        free_ports(TRIED + 1)


@pytest.mark.ci
def test_a_block_of_ports_is_reserved_whole_or_not_at_all_and_can_be_released() -> None:
    def is_free_for_others(port: int) -> bool:
        program = f"from tinykraft.testing.ports import claim; claim({port})"
        return subprocess.run([sys.executable, "-c", program], capture_output=True, check=False).returncode == 0

    (taken,), (first,) = free_ports(1), unreserved(1)
    with pytest.raises(OSError, match="given away"):
        claim_all([first, taken])
    assert is_free_for_others(first)
    with claim_all([first]):
        assert not is_free_for_others(first)
    assert is_free_for_others(first)
