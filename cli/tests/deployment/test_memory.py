"""Tests how `./board up` chooses low-memory mode, on made-up files of /proc and /sys, and which processes that mode has."""

from pathlib import Path

import pytest
from board_cli.deployment import memory
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.services import SERVICES

MB = 1 << 20


@pytest.mark.parametrize(
    ("cgroup", "files"),
    [
        ("0::/system.slice/board.service", {"system.slice/board.service/memory.max": 300 * MB, "system.slice/memory.max": "max"}),
        ("0::/system.slice/board.service", {"system.slice/board.service/memory.max": "max", "system.slice/memory.max": 300 * MB}),
        ("0::/", {"memory.max": 300 * MB}),
        ("0::/board.service", {"board.service/memory.max": 900 * MB, "board.service/memory.high": 300 * MB}),
        ("5:cpu:/a\n4:memory:/a:b\n0::/", {"memory/a:b/memory.limit_in_bytes": 300 * MB, "memory/memory.limit_in_bytes": 2**63}),
        ("4:memory:/docker/1234", {"memory/memory.limit_in_bytes": 300 * MB}),
    ],
    ids=["unit", "parent", "container", "high", "version-1", "version-1-container"],
)
def test_limit_is_the_lowest_of_the_cgroups_above_the_process(tmp_path, cgroup, files):
    paths = {"proc/self/cgroup": cgroup} | {f"sys/fs/cgroup/{name}": value for name, value in files.items()}
    for name, value in paths.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{value}\n")
    assert memory.limit_bytes(tmp_path) == 300 * MB


def test_limit_of_an_lxc_container_is_in_meminfo(tmp_path):
    (tmp_path / "proc").mkdir()
    (tmp_path / "proc/meminfo").write_text("MemTotal:         307200 kB\nMemFree:            1000 kB\n")
    assert memory.limit_bytes(tmp_path) == 300 * MB


def test_limit_without_cgroups_is_the_memory_of_the_machine(tmp_path, monkeypatch):
    monkeypatch.setattr("os.sysconf", {"SC_PHYS_PAGES": 1000, "SC_PAGE_SIZE": 4096}.get)
    assert memory.limit_bytes(tmp_path) == 4_096_000


@pytest.mark.parametrize(
    ("megabytes", "variable", "option", "is_low"),
    [
        (480, "", None, True),
        (950, "", None, True),
        (1900, "", None, False),
        (480, "off", None, False),
        (1900, " On", None, True),
        (480, "on", False, False),
    ],
)
def test_option_overrides_the_variable_which_overrides_the_size(monkeypatch, megabytes, variable, option, is_low):
    monkeypatch.setattr(memory, "limit_bytes", lambda: megabytes * MB)
    monkeypatch.setenv("BOARD_LOW_MEMORY", variable)
    assert memory.is_low(option) is is_low


def test_unknown_value_of_the_variable_is_refused(monkeypatch):
    monkeypatch.setenv("BOARD_LOW_MEMORY", "512")
    with pytest.raises(CliError, match="BOARD_LOW_MEMORY='512' is not allowed: on or off"):
        memory.is_low()


def test_low_memory_mode_keeps_every_port_in_one_process_for_each_service():
    separate, low = Layout(Path("/data")), Layout(Path("/data"), low_memory=True)
    assert [spec.name for spec in low.processes()] == ["broker-1", "broker-2", "broker-3", "valkey", *SERVICES]
    ports = {part.name: part.port for spec in low.processes() for part in (spec, *spec.parts)}
    assert ports == {spec.name: spec.port for spec in separate.processes()}
    assert [low.process_of(name) for name in ("popular jobs", "web worker", "broker-1")] == ["popular", "web", "broker-1"]
    assert separate.process_of("web worker") == "web worker"
