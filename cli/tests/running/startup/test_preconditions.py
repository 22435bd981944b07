"""Tests of the checks before a board starts (directory, disk space, ports, brokers), and of the remedies in their messages.

Each `check_*` function raises CliError, or returns if all is well.
"""

import socket
import stat
from pathlib import Path

import pytest
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.running.startup import preconditions
from board_cli.services import SERVICES


def test_new_data_directory_is_created_without_leftover_files(tmp_path: Path) -> None:
    layout = Layout(tmp_path / "new" / "data")
    preconditions.check_data_directory(layout)
    assert [path.name for path in layout.data.iterdir()] == ["log"]


def test_file_in_place_of_the_data_directory_is_reported(tmp_path: Path) -> None:
    path = tmp_path / "file"
    path.write_text("")
    for data in (path, path / "below"):
        with pytest.raises(CliError, match=rf"{data} cannot be used: .*--data DIR"):
            preconditions.check_data_directory(Layout(data))


@pytest.mark.parametrize("name", ["README.md", "article"])
def test_foreign_directory_is_rejected_and_left_unchanged(tmp_path: Path, name: str) -> None:
    """Even if it has a directory `broker`, or a file with the name of a directory of a board."""
    (tmp_path / "broker").mkdir()
    (tmp_path / name).touch()
    before = sorted(tmp_path.rglob("*"))
    with pytest.raises(CliError, match=rf"{tmp_path} is not empty and not a board's: it holds {name}; .*--data DIR"):
        preconditions.check_data_directory(Layout(tmp_path))
    assert sorted(tmp_path.rglob("*")) == before


def test_directory_of_an_interrupted_first_start_is_accepted(tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    for name in ("log", "run", "valkey", "article", "comment", "broker-1", "broker-3", "ledger", "simulation", "lost+found"):
        (tmp_path / name).mkdir()
    layout.paths.cluster_id_file.touch()
    preconditions.check_data_directory(layout)
    (tmp_path / "cluster-id").touch()
    (tmp_path / "notes.txt").touch()  # Other files are tolerated once cluster-id marks it as a board's.
    preconditions.check_data_directory(layout)


def mode_of(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


@pytest.fixture
def open_board(tmp_path: Path) -> Layout:
    """A public board's directory as earlier releases left it under the umask 022."""
    data = tmp_path / "data"
    for name in ("", "web", "log", "broker-2", "valkey", "mine"):
        (data / name).mkdir()
        (data / name).chmod(0o755)
    (data / "cluster-id").touch()
    return Layout(data, public_url="https://board.example.org")


def test_new_and_existing_data_directories_become_private(tmp_path: Path, open_board: Layout) -> None:
    for layout in (Layout(tmp_path / "new"), open_board):
        preconditions.check_data_directory(layout)
        assert mode_of(layout.data) == mode_of(layout.paths.log_directory) == 0o700


def test_a_directory_behind_a_link_becomes_private(tmp_path: Path, open_board: Layout) -> None:
    elsewhere = (open_board.data / "web").rename(tmp_path / "elsewhere")
    (open_board.data / "web").symlink_to(elsewhere)
    preconditions.check_data_directory(open_board)
    assert mode_of(elsewhere) == 0o700


@pytest.mark.parametrize("mode", [0o755, 0o1777], ids=["home", "like /tmp"])
def test_in_a_shared_directory_only_the_boards_own_entries_become_private(
    open_board: Layout, monkeypatch: pytest.MonkeyPatch, mode: int
) -> None:
    open_board.data.chmod(mode)
    if not mode & stat.S_ISVTX:
        monkeypatch.setenv("HOME", str(open_board.data))
    preconditions.check_data_directory(open_board)
    modes = {name: mode_of(open_board.data / name) for name in (".", "mine", "web", "log", "broker-2", "valkey")}
    assert modes == {".": mode, "mine": 0o755, "web": 0o700, "log": 0o700, "broker-2": 0o700, "valkey": 0o700}


def test_a_foreign_directory_keeps_its_mode(open_board: Layout) -> None:
    (open_board.data / "cluster-id").unlink()
    with pytest.raises(CliError, match="not a board's"):
        preconditions.check_data_directory(open_board)
    assert mode_of(open_board.data) == mode_of(open_board.data / "web") == 0o755


def test_files_that_stay_readable_stop_a_public_board_and_warn_a_local_one(
    open_board: Layout, monkeypatch: pytest.MonkeyPatch
) -> None:
    # This stands in for a file system without modes, on which pytest's own private directories would be open too.
    monkeypatch.setattr("board_cli.deployment.privacy._is_open", lambda directory: True)
    warnings: list[str] = []
    with pytest.raises(CliError, match=rf"other users of this machine can read {open_board.data}/broker-2"):
        preconditions.check_privacy(open_board, warnings.append)
    preconditions.check_privacy(Layout(open_board.data), warnings.append)
    assert len(warnings) == 1 and warnings[0].startswith("warning: other users")


def test_low_disk_space_is_reported_with_the_sizes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(preconditions, "FREE_BYTES_MIN", 1 << 60)
    with pytest.raises(CliError, match=rf"{tmp_path} has \d+ MiB free, at least \d+ MiB are needed"):
        preconditions.check_data_directory(Layout(tmp_path))


def free_layout() -> Layout:
    """Return a layout with a base port at which all of the board's ports are free."""
    for base in range(20_000, 60_000, 16):
        layout = Layout(Path("/data"), base)
        try:
            preconditions.check_ports(layout)
        except CliError:
            continue
        return layout
    raise AssertionError("no free ports")


def test_busy_port_is_reported_with_the_process_that_needs_it() -> None:
    layout = free_layout()
    port = layout.port_numbers.web_port(SERVICES["comment"])
    message = rf"comment needs port {port}, .*in use.*--port-base \d+"
    with socket.create_server(("127.0.0.1", port)), pytest.raises(CliError, match=message):
        preconditions.check_ports(layout)
    preconditions.check_ports(layout)


@pytest.mark.parametrize(("made_with", "wanted"), [(1, 3), (3, 1)])
def test_directory_for_another_number_of_brokers_is_rejected(tmp_path: Path, made_with: int, wanted: int) -> None:
    old, new = Layout(tmp_path, brokers=made_with), Layout(tmp_path, brokers=wanted)
    (tmp_path / old.broker_name(1)).mkdir()
    with pytest.raises(CliError, match=rf"--brokers {made_with}, or begin another board with --data"):
        preconditions.check_brokers(new)
    preconditions.check_brokers(old)
    preconditions.check_brokers(Layout(tmp_path, external_broker="kafka.example:9092", brokers=wanted))


def test_a_port_in_use_is_noticed_where_bind_allows_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tinykraft_wire.client.port_check.BIND_DETECTS_OVERLAP", False)
    with socket.create_server(("127.0.0.1", 0)) as other:
        # As on Windows and macOS, `bind` succeeds beside the other server.
        bind = socket.socket.bind
        monkeypatch.setattr(socket.socket, "bind", lambda sock, address: bind(sock, (address[0], 0)))
        assert preconditions.port_problem(other.getsockname()[1]) == "Address already in use"
