"""Tests where a node keeps its data if the settings name no directory, and what becomes of the data of earlier releases.

The tests use `format`, which prepares the directory as `start` does. The fixture `former` stands for the directory in /tmp.
"""

import errno
import os
import shutil
import stat
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from tinykraft.cli.commands.node import data_directory, start
from tinykraft.cli.commands.node.format import main
from tinykraft.storage.real import RealLock

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="Windows has neither modes nor user ids")
RECORDS = "orders-0/00000000000000000000.log"


@pytest.fixture(autouse=True)
def default(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The default directory of a user with the usual umask."""
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "share"))
    monkeypatch.setattr(data_directory, "FORMER", tmp_path / "former")
    umask = os.umask(0o022)
    yield tmp_path / "share/tinykraft"
    os.umask(umask)


@pytest.fixture
def former(tmp_path: Path) -> Path:
    directory = tmp_path / "former"
    directory.mkdir()
    assert main(["-t", "old", "--override", f"log.dirs={directory}"]) == 0
    (directory / RECORDS).parent.mkdir()
    (directory / RECORDS).write_text("tea")
    return directory


@pytest.fixture
def other_file_system(former: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    rename = Path.rename

    def rename_within_one(source: Path, target: Path) -> Path:
        if source == former:
            raise OSError(errno.EXDEV, os.strerror(errno.EXDEV))
        return rename(source, target)

    monkeypatch.setattr(Path, "rename", rename_within_one)


def mode_of(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def cluster_in(directory: Path) -> str:
    return (directory / "meta.properties").read_text().partition("cluster.id=")[2].split()[0]


@pytest.mark.parametrize("text", [None, "node.id=1", "node.id=1\nlog.dirs="])
def test_default_directory_is_private(default: Path, tmp_path: Path, text: str | None) -> None:
    file = tmp_path / "server.properties"
    file.write_text(text or "")
    assert main(["-t", "new", *(["-c", str(file)] if text else [])]) == 0
    assert (cluster_in(default), mode_of(default)) == ("new", 0o700)
    default.chmod(0o755)
    assert main(["-t", "new", "--ignore-formatted"]) == 0
    assert mode_of(default) == 0o700


@pytest.mark.parametrize(
    ("platform", "expected"),
    [
        ("linux", "/home/o'neil,x/.local/share/tinykraft"),
        ("darwin", "/home/o'neil,x/Library/Application Support/tinykraft"),
        ("win32", "/local/tinykraft"),
    ],
)
def test_default_directory_is_the_platforms(monkeypatch: pytest.MonkeyPatch, platform: str, expected: str) -> None:
    for name, value in {"HOME": "/home/o'neil,x", "XDG_DATA_HOME": "relative", "LOCALAPPDATA": "/local"}.items():
        monkeypatch.setenv(name, value)
    with monkeypatch.context() as patch:
        patch.setattr(sys, "platform", platform)
        config = start.load_config(None, [])
    assert (config.log_directory, config.doubtful_paths()) == (expected, [])


def test_hash_sign_in_a_path_is_taken_for_a_comment_only_in_a_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    setting, file = "log.dir=/boards #1/data", tmp_path / "server.properties"
    file.write_text(f"node.id=1\n{setting}")
    (warning,) = start.load_config(str(file), []).doubtful_paths()
    assert "the comment is part of the name" in warning
    assert start.load_config(None, [setting]).doubtful_paths() == []
    monkeypatch.setenv("XDG_DATA_HOME", "/homes #1")
    assert start.load_config(None, []).doubtful_paths() == []


def test_named_directory_is_private_if_the_broker_creates_it(former: Path, default: Path, tmp_path: Path) -> None:
    assert main(["-t", "new", "--override", f"log.dirs={tmp_path}/a/b/"]) == 0
    assert (mode_of(tmp_path / "a/b"), mode_of(former)) == (0o700, 0o755)
    assert not default.exists()


@pytest.mark.parametrize("home", ["relative", "/dev/null"])
def test_without_a_home_a_directory_must_be_named(
    home: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.delenv("XDG_DATA_HOME")
    monkeypatch.setenv("HOME", home)
    assert start.main([]) == 1
    assert capsys.readouterr().err.endswith("--override log.dirs=DIRECTORY\n")
    assert main(["-t", "new", "--override", f"log.dirs={tmp_path / 'data'}"]) == 0


@pytest.mark.parametrize("is_copied", [False, True])
def test_former_data_moves(former: Path, default: Path, is_copied: bool, request: pytest.FixtureRequest) -> None:
    if is_copied:
        request.getfixturevalue("other_file_system")
        (default.with_suffix(".partial") / "left by a crash").mkdir(parents=True)
    names, modified = {path.name for path in former.iterdir()}, (former / RECORDS).stat().st_mtime_ns
    assert main(["-t", "new", "--ignore-formatted"]) == 0
    assert (cluster_in(default), mode_of(default), (default / RECORDS).read_text()) == ("old", 0o700, "tea")
    assert ({path.name for path in default.iterdir()}, (default / RECORDS).stat().st_mtime_ns) == (names, modified)
    assert (former.exists(), list(default.parent.iterdir())) == (False, [default])


@pytest.mark.usefixtures("other_file_system")
def test_failed_move_keeps_the_data_and_starts_no_new_cluster(
    former: Path, default: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def full_disk(*arguments: object, **options: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(shutil, "copyfile", full_disk)
    assert start.main([]) == 1
    assert f"cannot move the data from {former} to {default} ([Errno 28] No space" in capsys.readouterr().err
    assert ((former / RECORDS).read_text(), mode_of(former), list(default.parent.iterdir())) == ("tea", 0o700, [])


def test_data_of_a_running_broker_stays(former: Path, default: Path, capsys: pytest.CaptureFixture[str]) -> None:
    lock = RealLock(str(former / ".lock"))
    try:
        assert main(["-t", "new"]) == 1
    finally:
        lock.release()
    assert f"{former} is used by another process" in capsys.readouterr().err
    assert (cluster_in(former), default.exists()) == ("old", False)


def test_former_data_replaces_no_cluster(former: Path, default: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["-t", "new", "--override", f"log.dirs={default}"]) == 0
    assert main(["-t", "new", "--ignore-formatted"]) == 0
    assert f"{former} has data of an earlier release" in capsys.readouterr().err
    assert (cluster_in(default), cluster_in(former), mode_of(former)) == ("new", "old", 0o700)


def test_directory_of_another_user_is_not_adopted(
    former: Path, default: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: former.stat().st_uid + 1)
    assert main(["-t", "new"]) == 0
    assert "belongs to another user and is not used" in capsys.readouterr().err
    assert (cluster_in(default), cluster_in(former), mode_of(former)) == ("new", "old", 0o755)
    assert main(["-t", "new", "--ignore-formatted"]) == 1
    assert f"{default} belongs to another user" in capsys.readouterr().err


def test_link_is_not_followed(former: Path, default: Path, capsys: pytest.CaptureFixture[str]) -> None:
    target = former.rename(former.with_name("elsewhere"))
    former.symlink_to(target)
    assert main(["-t", "new"]) == 1
    assert f"move that to {default} if it is yours" in capsys.readouterr().err
    assert (mode_of(target), default.exists()) == (0o755, False)


@pytest.mark.ci
def test_start_continues_the_former_cluster(former: Path, default: Path) -> None:
    shutil.rmtree((former / RECORDS).parent)
    program = (
        "import pathlib, sys; from tinykraft.cli.commands.node import data_directory, start; "
        "data_directory.FORMER = pathlib.Path(sys.argv[1]); start.main(sys.argv[2:])"
    )
    command = [sys.executable, "-c", program, former, "--override", "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        ready = process.stdout.readline()
        process.terminate()
    assert ready.endswith("cluster old\n")
    assert (default / "__cluster_metadata-0").is_dir()
