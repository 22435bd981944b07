"""Valkey starts on whatever a power cut leaves of its append-only files: under `./board up`, Compose and the chart."""

import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from board_cli.errors import CliError
from board_cli.installation import valkey_server
from board_cli.running.startup import valkey_repair
from board_cli.services import ROOT
from peers.valkey import valkey

pytestmark = pytest.mark.ci
SCRIPT = ROOT / "deploy/compose/scripts/repair-aof.sh"


def command(*words: str) -> bytes:
    return "".join([f"*{len(words)}\r\n", *(f"${len(word)}\r\n{word}\r\n" for word in words)]).encode()


# The values end with a zero, and look like the line of a manifest.
A, B, C = (command("SET", key, "file x\0") for key in "abc")
ZEROS = bytes(2 << 20)


def as_board_up(directory: Path) -> None:
    valkey_repair.repair(directory, valkey_server())


def as_a_container(directory: Path) -> None:
    (directory / "valkey-check-aof").symlink_to(valkey_server())
    environment = {"PATH": f"{directory}:{os.environ['PATH']}"}
    assert subprocess.check_output(["sh", SCRIPT, "echo", "started"], cwd=directory, env=environment).endswith(b"started\n")


@pytest.mark.full
@pytest.mark.parametrize("repair", [as_board_up, as_a_container])
@pytest.mark.parametrize(
    ("files", "keys"),
    [
        pytest.param([], "", id="a first start"),
        pytest.param([A, b"", B + C], "abc", id="no damage"),
        pytest.param([ZEROS], "", id="only zeros"),
        pytest.param([A + ZEROS], "a", id="zeros at the end"),
        pytest.param([A + B[:-4] + ZEROS], "a", id="zeros from within a command"),
        pytest.param([A + ZEROS + C], "a", id="zeros in the middle"),
        pytest.param([A + command("MULTI") + B + ZEROS], "a", id="zeros in a transaction"),
        pytest.param([A + B[:-4], C], "a", id="half a command before a rewrite"),
    ],
)
def test_valkey_starts_with_all_before_the_damage(
    tmp_path: Path, repair: Callable[[Path], None], files: list[bytes], keys: str
) -> None:
    directory = tmp_path / "appendonlydir"
    for number, content in enumerate(files, start=9):  # As text, 10 would sort before 9.
        directory.mkdir(exist_ok=True)
        (directory / f"appendonly.aof.{number}.incr.aof").write_bytes(content)
        with (directory / "appendonly.aof.manifest").open("a") as manifest:
            manifest.write(f"file appendonly.aof.{number}.incr.aof seq {number} type i\n")
    repair(tmp_path)
    with valkey(tmp_path) as server, server.client() as client:
        assert sorted(client.keys()) == list(keys)


def test_a_check_that_fails_is_reported_and_changes_nothing(tmp_path: Path) -> None:
    path = tmp_path / "appendonlydir/appendonly.aof.1.incr.aof"
    path.parent.mkdir()
    path.write_bytes(A)
    with pytest.raises(CliError, match=path.name):
        valkey_repair.repair(tmp_path, shutil.which("false"))
    assert path.read_bytes() == A


def test_the_chart_has_the_script_of_compose() -> None:
    assert (ROOT / "deploy/helm/board/files" / SCRIPT.name).read_text() == SCRIPT.read_text()


def test_a_server_that_is_a_wrapper_script_does_not_prevent_the_repair(tmp_path: Path) -> None:
    wrapper, file = tmp_path / "valkey-server", tmp_path / "appendonlydir/appendonly.aof.1.incr.aof"
    wrapper.write_text(f'#!/bin/sh\nexec {valkey_server()} "$@"\n')
    wrapper.chmod(0o755)
    file.parent.mkdir()
    file.write_bytes(A + ZEROS)
    valkey_repair.repair(tmp_path, str(wrapper))
    assert file.read_bytes() == A


def test_the_script_starts_valkey_through_the_images_entry_point(tmp_path: Path) -> None:
    """Otherwise the official image would run Valkey as root."""
    entry_point = tmp_path / "docker-entrypoint.sh"
    entry_point.write_text('#!/bin/sh\necho "entered with $*"\n')
    entry_point.chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    assert subprocess.check_output(["sh", SCRIPT, "server", "-x"], cwd=tmp_path, env=environment) == b"entered with server -x\n"
    assert subprocess.check_output(["sh", SCRIPT], cwd=tmp_path, env=environment) == b""
