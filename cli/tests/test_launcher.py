"""Tests of the shell script `./board`, with a fake Python that records the calls of venv and uv and installs nothing.

The launcher creates a virtual environment, calls `uv sync` when the requirements have changed, and runs `python -m board_cli`.

Variables steer the fake Python: UV_FAILS makes `uv sync` fail, UV_WAITS makes it wait until that file exists, and LOCKS is code
to run before the launcher's locking code. In place of a command, it prints "runs ARGUMENTS data DATA_DIRECTORY". FAKE_VERSION is
the version that it reports.
"""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from waiting import wait_until

ROOT = Path(__file__).resolve().parents[2]
LOOP = "broker/src/tinykraft/log/record_walk.py"
INPUTS = (
    "constraints.txt",
    "pyproject.toml",
    "cli/pyproject.toml",
    "libs/wire/pyproject.toml",
    "services/web/pyproject.toml",
    LOOP,
)
# This stands in for both the system's and the environment's Python, and records its calls in $CALLS.
FAKE_PYTHON = f"""#!/bin/sh
safe=
[ "$1" != -P ] || {{ safe=-P; shift; }}
[ "$1" != -V ] || [ -z "${{FAKE_VERSION:-}}" ] || exec echo "Python $FAKE_VERSION"
case "$1 ${{2:-}}" in
    "-m venv")
        printf 'venv %s\\n' "$*" >>"$CALLS"
        for directory; do :; done
        case "$*" in *--clear*) rm -rf "$directory"; mkdir -p "$directory" ;; esac
        mkdir -p "$directory/bin"
        printf 'command = python %s\\n' "$*" >"$directory/pyvenv.cfg"
        cp "$0" "$directory/bin/python" ;;
    "-m compileall") ;;
    "-m pip") printf 'pip %s\\n' "$*" >>"$CALLS" ;;
    *pinned_uv.py\\ pip) ;;
    *pinned_uv.py\\ sync)
        printf 'uv %s\\n' "$*" >>"$CALLS"
        [ -z "${{UV_WAITS:-}}" ] || while [ ! -e "$UV_WAITS" ]; do sleep 0.1; done
        [ -z "${{UV_FAILS:-}}" ] || {{ echo "error: no such version"; exit 1; }} ;;
    *compile_walk.py*) echo compile >>"$CALLS.compiled" ;;
    "-m board_cli") printf 'runs %s data %s\\n' "$*" "$BOARD_DATA" ;;
    -c*fcntl*) exec '{sys.executable}' $safe -c "${{LOCKS:-}}$2" "$3" ;;
    *) exec '{sys.executable}' $safe "$@" ;;
esac
"""


class Checkout:
    """A minimal checkout with the launcher, in a directory whose name has a space."""

    def __init__(self, directory: Path) -> None:
        self.root = directory / "check out"
        self.calls_path = directory / "calls"
        self._seen = 0
        for name in (*INPUTS, "libs/wire/pdm_build.py"):
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(f"# {name}")
        shutil.copy(ROOT / "board", self.root / "board")
        self.python = directory / "fake python"
        self.python.write_text(FAKE_PYTHON)
        self.python.chmod(0o755)
        self.venv = self.root / ".venv"

    def environment(self, **more: str) -> dict[str, str]:
        kept = {name: value for name, value in os.environ.items() if not name.startswith("BOARD_")}
        return {**kept, "PYTHON": str(self.python), "CALLS": str(self.calls_path), **more}

    def start(self, *arguments: str, **more: str) -> "subprocess.Popen[str]":
        return subprocess.Popen(
            [str(self.root / "board"), *arguments],
            env=self.environment(**more),
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )

    def run(self, *arguments: str, **more: str) -> tuple[int, str, str]:
        """Return the launcher's exit status, standard output and standard error."""
        process = self.start(*arguments, **more)
        out, error = process.communicate(timeout=60)
        return process.returncode, out, error

    def last_call(self) -> list[str]:
        return self.calls_path.read_text().splitlines()[-1].split()

    def calls(self) -> list[str]:
        """Return the calls of `venv` and `uv sync` since this method was last called."""
        # The file stays: a launcher that is still running may be writing to it.
        lines = self.calls_path.read_text().splitlines()[self._seen :] if self.calls_path.exists() else []
        self._seen += len(lines)
        return [line.split()[0] for line in lines]


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    return Checkout(tmp_path)


@pytest.mark.full
def test_an_extra_is_installed_once_when_it_is_needed(checkout: Checkout, tmp_path: Path) -> None:
    """An extra is a set of optional dependencies: s3 for uploads in a bucket, and otel for tracing."""
    (tmp_path / "keys").mkdir()
    (tmp_path / "keys/uploads.json").write_text('{"bucket": "s3://bucket"}')
    checkout.run("up", OTEL_TRACES_EXPORTER="otlp", OTEL_SDK_DISABLED="true")
    assert "--extra" not in checkout.calls_path.read_text()
    assert checkout.run("up", BOARD_UPLOADS="s3://bucket", UV_FAILS="1")[0] == 1
    checkout.run("up", "--data", str(tmp_path))
    assert checkout.last_call()[-1] == "--extra=s3"
    checkout.run("up", OTEL_TRACES_EXPORTER="otlp")
    assert checkout.last_call()[-1] == "--extra=otel"
    assert checkout.calls() == ["venv", "uv", "uv", "uv", "uv"]
    assert checkout.run("up", BOARD_UPLOADS="s3://bucket", OTEL_TRACES_EXPORTER="otlp")[0] == 0 and not checkout.calls()


@pytest.mark.full
@pytest.mark.parametrize(
    "shell",
    [["sh"], ["dash"], ["bash", "--posix"], ["bash"], pytest.param(["busybox", "sh"], marks=pytest.mark.full)],
    ids=" ".join,
)
def test_launcher_works_in_every_shell_despite_variables_for_other_programs(checkout: Checkout, shell: list[str]) -> None:
    if shutil.which(shell[0]) is None:
        pytest.skip(f"{shell[0]} is not installed")
    elsewhere = checkout.root.parent / "elsewhere"
    elsewhere.mkdir()
    for module in ("fcntl", "signal", "json", "board_cli"):
        (elsewhere / f"{module}.py").write_text("raise SystemExit('of another project')")
    hostile = {
        "SHELLOPTS": "noclobber",  # bash takes it over
        "ENV": str(elsewhere / "missing"),
        "BASH_ENV": "/dev/null",
        "CDPATH": str(elsewhere),
        "PYTHONPATH": str(elsewhere),
        "PYTHONHOME": str(elsewhere),
        "PYTHONINSPECT": "1",
        "PIP_TARGET": str(elsewhere),
        "LC_ALL": "C",
    }
    environment = {**checkout.environment(**hostile), "PATH": os.environ["PATH"]}
    for name in ("HOME", "TERM"):
        environment.pop(name, None)
    for _ in range(2):
        done = subprocess.run(
            [*shell, str(checkout.root / "board"), "status"],
            env=environment,
            cwd=elsewhere,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        assert (done.returncode, done.stdout) == (0, f"runs -m board_cli status data {checkout.root}/data\n"), done.stderr
        (checkout.root / "constraints.txt").write_text("pytest==2")  # installs again, over the files of the first time
    assert checkout.calls() == ["venv", "uv", "uv"]


@pytest.mark.full
def test_launcher_works_through_symbolic_links(checkout: Checkout, tmp_path: Path) -> None:
    (tmp_path / "near").symlink_to(Path("check out") / "board")
    (tmp_path / "bin").mkdir()
    link = tmp_path / "bin" / "board"
    link.symlink_to(tmp_path / "near")
    done = subprocess.run([link, "status"], env=checkout.environment(), capture_output=True, text=True, timeout=60, check=False)
    assert done.stdout == f"runs -m board_cli status data {checkout.root}/data\n", done.stderr


@pytest.mark.full
def test_environment_whose_python_is_gone_is_recreated(checkout: Checkout) -> None:
    """This happens after an upgrade of the operating system."""
    checkout.run("status")
    checkout.calls()
    python = checkout.venv / "bin" / "python"
    python.unlink()
    python.symlink_to("/usr/bin/python3.1")
    assert checkout.run("status")[0] == 0
    assert checkout.calls() == ["venv", "uv"]


def contents_of(directory: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.full
@pytest.mark.parametrize("kind", ["copy", "hard links", "linked environment"])
def test_a_copied_checkout_gets_a_new_environment_and_leaves_the_original_alone(checkout: Checkout, kind: str) -> None:
    checkout.run("status")
    checkout.calls()
    if kind == "linked environment":
        checkout.venv.symlink_to(checkout.venv.rename(checkout.root.with_name("another disk")))
    original = contents_of(checkout.venv)
    copy_file = os.link if kind == "hard links" else shutil.copy2
    checkout.root = shutil.copytree(checkout.root, checkout.root.with_name("a copy"), symlinks=True, copy_function=copy_file)
    if kind == "linked environment":
        assert "is a link to the environment of" in checkout.run("status")[2]
        (checkout.root / ".venv").unlink()
    for _ in range(2):
        assert checkout.run("status")[0] == 0
    assert checkout.calls() == ["venv", "uv"]
    assert contents_of(checkout.venv) == original


@pytest.mark.full
@pytest.mark.parametrize("is_inside", [True, False])
def test_a_moved_checkout_keeps_only_an_environment_that_has_stayed(checkout: Checkout, tmp_path: Path, is_inside: bool) -> None:
    variables = {"BOARD_VENV": "" if is_inside else str(tmp_path / "outside")}
    checkout.run("status", **variables)
    checkout.calls()
    checkout.root = checkout.root.rename(tmp_path / "moved")
    assert checkout.run("status", **variables)[0] == 0
    assert checkout.calls() == (["venv", "uv"] if is_inside else ["uv"])


def test_file_system_without_locks_gives_a_warning(checkout: Checkout) -> None:
    without = """import fcntl
def flock(*arguments):
    raise OSError(9, "Bad file descriptor")
fcntl.flock = flock
"""
    code, _, error = checkout.run("status", LOCKS=without)
    assert code == 0
    assert "board: no lock (Bad file descriptor): start no other ./board until this one has installed\n" in error


def test_the_first_use_installs_and_the_next_does_not(checkout: Checkout) -> None:
    code, out, error = checkout.run("status", "--data", "x y")
    assert (code, out) == (0, f"runs -m board_cli status --data x y data {checkout.root}/data\n")
    assert "making" in error
    assert error.endswith("board: installed\n")
    assert checkout.calls() == ["venv", "uv"]
    assert checkout.run("status") == (0, f"runs -m board_cli status data {checkout.root}/data\n", "")
    assert checkout.calls() == []


@pytest.mark.full
@pytest.mark.parametrize("name", [*INPUTS, "services/mine/pyproject.toml", "libs/new/pyproject.toml"])
def test_a_change_of_the_requirements_or_the_record_loop_is_installed(checkout: Checkout, name: str) -> None:
    checkout.run("status")
    checkout.calls()
    (checkout.root / name).parent.mkdir(exist_ok=True)
    (checkout.root / name).write_text("# edited")
    assert checkout.run("status")[0] == 0
    assert checkout.calls() == ["uv"]
    assert "--inexact" in checkout.last_call() and "--no-install-project" not in checkout.last_call()
    assert checkout.calls_path.with_suffix(".compiled").read_text() == "compile\n" * 2


@pytest.mark.full
def test_a_record_loop_that_is_demanded_is_checked_at_each_call(checkout: Checkout) -> None:
    checkout.run("status")
    checkout.run("status", TINYKRAFT_COMPILED="1")
    assert checkout.calls_path.with_suffix(".compiled").read_text() == "compile\n" * 2


def test_docs_requirements_are_installed_only_for_the_docs_command(checkout: Checkout) -> None:
    checkout.run("up")
    checkout.run("test")
    assert "--group=docs" not in checkout.calls_path.read_text()
    assert checkout.run("docs", "--build")[1] == f"runs -m board_cli docs --build data {checkout.root}/data\n"
    assert checkout.last_call()[-2:] == ["--no-install-project", "--group=docs"]
    checkout.calls()
    (checkout.venv / "bin/mkdocs").touch()
    for command in ("docs", "up", "test"):
        assert checkout.run(command)[0] == 0
    assert checkout.calls() == []
    (checkout.venv / "bin/mkdocs").unlink()  # A contributor's `uv sync` does this.
    checkout.run("docs")
    assert checkout.calls() == ["uv"]


@pytest.mark.full
def test_test_requirements_are_installed_only_for_test_and_check(checkout: Checkout) -> None:
    checkout.run("status")
    checkout.calls()
    assert checkout.run("test", "-k", "x")[1] == f"runs -m board_cli test -k x data {checkout.root}/data\n"
    assert checkout.run("check")[0] == 0
    assert checkout.run("test")[0] == 0
    assert checkout.calls() == ["uv"]
    (checkout.root / "pyproject.toml").write_text("# edited")
    checkout.run("status")
    checkout.run("check")
    assert checkout.calls() == ["uv", "uv"]


@pytest.mark.full
@pytest.mark.parametrize("words", ["test --full", "test --quick --soak", "test browser", "test -k name", "check"])
def test_only_the_quick_tier_gets_the_short_list_of_requirements(checkout: Checkout, words: str) -> None:
    checkout.run("test")
    checkout.run("test", "--quick", "-x")
    assert checkout.calls() == ["venv", "uv"]
    assert checkout.calls_path.read_text().endswith("--group=quick\n")
    checkout.run(*words.split())
    assert checkout.calls_path.read_text().endswith("--group=test\n")


@pytest.mark.full
def test_tools_that_cannot_be_downloaded_leave_the_board_installed(checkout: Checkout) -> None:
    checkout.run("up")
    assert checkout.run("test", UV_FAILS="1")[0] == 1
    checkout.calls()
    assert checkout.run("down")[0] == 0
    assert checkout.calls() == []


@pytest.mark.full
@pytest.mark.parametrize(("version", "is_too_new"), [("3.15.1", False), ("3.16.0a1", True)])
def test_failed_installation_says_if_python_is_newer_than_the_pins(checkout: Checkout, version: str, is_too_new: bool) -> None:
    code, _, error = checkout.run("up", UV_FAILS="1", FAKE_VERSION=version)
    assert code == 1
    assert ("Python 3.16 is newer than the pinned packages" in error) == is_too_new
    assert ("PYTHON=python3.15 ./board" in error) == is_too_new
    assert checkout.run("up", FAKE_VERSION=version)[0] == 0


@pytest.mark.full
def test_failed_installation_is_reported_and_retried_at_the_next_call(checkout: Checkout) -> None:
    code, out, error = checkout.run("status", UV_FAILS="1")
    assert (code, out) == (1, "")
    assert "error: no such version" in error
    assert "the installation failed" in error
    checkout.calls()
    code, out, _ = checkout.run("status")
    assert (code, out[:4]) == (0, "runs")


@pytest.mark.full
def test_killed_installation_is_restarted_from_scratch(checkout: Checkout, tmp_path: Path) -> None:
    process = checkout.start("status", UV_WAITS=str(tmp_path / "never"))
    wait_until(lambda: (checkout.venv / ".board-installing").exists() and "uv" in checkout.calls(), "uv at work")
    os.killpg(process.pid, signal.SIGKILL)
    process.communicate()
    code, out, error = checkout.run("status")
    assert (code, out[:4]) == (0, "runs")
    assert "making" in error
    assert checkout.calls() == ["venv", "uv"]
    assert not (checkout.venv / ".board-installing").exists()


@pytest.mark.full
def test_second_launcher_waits_while_the_first_installs(checkout: Checkout, tmp_path: Path) -> None:
    go_on = tmp_path / "go on"
    first = checkout.start("status", UV_WAITS=str(go_on))
    wait_until((checkout.venv / ".board-installing").exists, "the first at work")
    second = checkout.start("status")
    assert second.stderr is not None
    assert second.stderr.readline() == "board: waiting for another ./board that is installing\n"
    go_on.touch()
    for process in (first, second):
        out, _ = process.communicate(timeout=60)
        assert (process.returncode, out[:4]) == (0, "runs")
    assert checkout.calls() == ["venv", "uv"]


@pytest.mark.full
def test_launcher_waits_for_the_uv_of_a_killed_launcher(checkout: Checkout, tmp_path: Path) -> None:
    """Only the shell is killed; its uv still writes into the environment."""
    go_on = tmp_path / "go on"
    first = checkout.start("status", UV_WAITS=str(go_on))
    wait_until(lambda: "uv" in checkout.calls(), "uv at work")
    first.kill()
    first.wait()
    second = checkout.start("status")
    assert second.stderr is not None
    assert second.stderr.readline() == "board: waiting for another ./board that is installing\n"
    go_on.touch()
    out, _ = second.communicate(timeout=60)
    assert (second.returncode, out[:4]) == (0, "runs")
    first.communicate()


def test_missing_or_old_python_is_reported(checkout: Checkout, tmp_path: Path) -> None:
    programs = tmp_path / "bin"
    programs.mkdir()
    for name in ("sh", "dirname", "cat", "cksum", "mkdir", "rm", "ls", "tail"):
        found = shutil.which(name)
        assert found is not None
        (programs / name).symlink_to(found)
    code, _, error = checkout.run("status", PYTHON="", PATH=str(programs))
    assert code == 1
    assert "Python 3.11 or newer is needed and was not found as python3.15 " in error
    old = programs / "python3"
    old.write_text("#!/bin/sh\nexit 1\n")  # what an older Python says to the question for its version
    old.chmod(0o755)
    assert checkout.run("status", PYTHON="", PATH=str(programs))[0] == 1
    code, _, error = checkout.run("status", PYTHON="/no/python")
    assert code == 1
    assert "was not found as /no/python" in error
    assert checkout.calls() == []


def test_directory_that_is_not_a_virtual_environment_is_left_unchanged(checkout: Checkout, tmp_path: Path) -> None:
    mine = tmp_path / "mine"
    mine.mkdir()
    (mine / "letter").write_text("dear")
    code, _, error = checkout.run("status", BOARD_VENV=str(mine))
    assert code == 1
    assert "holds something else than a virtual environment" in error
    assert [path.name for path in mine.iterdir()] == ["letter"]


def test_unwritable_environment_path_is_reported(checkout: Checkout) -> None:
    code, _, error = checkout.run("status", BOARD_VENV="/proc/nowhere/venv")
    assert code == 1
    assert "/proc/nowhere cannot be written to; name another place: BOARD_VENV=" in error


@pytest.mark.full
def test_members_of_an_earlier_launcher_and_packages_copied_in_part_are_removed(checkout: Checkout) -> None:
    checkout.run("status")
    packages = checkout.venv / "lib/python3.11/site-packages"
    for name, wheel in (("board_cli", "board_cli-1.4.0-0.editable-py3-none-any.whl"), ("mine", "mine-1-py3-none-any.whl")):
        (packages / f"{name}-1.dist-info").mkdir(parents=True)
        (packages / f"{name}-1.dist-info/INSTALLER").touch()
        (packages / f"{name}-1.dist-info/direct_url.json").write_text(f'{{"url": "file:///wheels/{wheel}"}}')
    (packages / "half-1.dist-info").mkdir()
    assert checkout.run("check")[0] == 0
    assert "pip -m pip uninstall --quiet --yes board_cli\n" in checkout.calls_path.read_text()
    assert not (packages / "half-1.dist-info").exists() and (packages / "mine-1.dist-info").exists()


@pytest.mark.full
def test_only_a_new_minor_version_of_python_needs_a_new_environment(checkout: Checkout) -> None:
    """uv replaces an environment whose pyvenv.cfg names another version than its Python has."""
    checkout.run("status", FAKE_VERSION="3.12.1")
    (checkout.venv / "pyvenv.cfg").write_text("home = /usr/bin\nversion = 3.12.1\n")
    checkout.calls()
    checkout.run("check", FAKE_VERSION="3.12.2")
    assert checkout.calls() == ["uv"]
    assert (checkout.venv / "pyvenv.cfg").read_text() == "home = /usr/bin\nversion = 3.12.2\n"
    checkout.run("status", FAKE_VERSION="3.13.0")
    assert checkout.calls() == ["venv", "uv"]


@pytest.mark.full
def test_a_board_can_be_stopped_although_an_update_cannot_be_installed(checkout: Checkout) -> None:
    assert checkout.run("down", UV_FAILS="1")[0] == 1
    checkout.run("up")
    checkout.calls()
    (checkout.root / "services/web/pyproject.toml").write_text("[[[")
    assert checkout.run("up", UV_FAILS="1")[0] == 1
    assert checkout.run("down", UV_FAILS="1")[1].startswith("runs -m board_cli down")
    assert "venv" not in checkout.calls()


@pytest.mark.full
def test_broker_command_is_forwarded_to_tinykraft(checkout: Checkout) -> None:
    checkout.run("status")
    program = checkout.venv / "bin" / "tinykraft"
    program.write_text('#!/bin/sh\nprintf "tinykraft %s\\n" "$*"\n')
    program.chmod(0o755)
    assert checkout.run("broker", "topics", "--list")[1] == "tinykraft topics --list\n"


@pytest.mark.full
@pytest.mark.parametrize("words", ["", "-h", "--help", "help", "help up", "up --help", "test --help", "check -h"])
def test_help_installs_nothing(words: str, tmp_path: Path) -> None:
    """The real launcher, with a Python that sees no installed package."""
    python = tmp_path / "python"
    python.write_text(f'#!/bin/sh\nexec "{os.path.realpath(sys.executable)}" -S "$@"\n')
    python.chmod(0o755)
    environment = {**os.environ, "PYTHON": str(python), "BOARD_VENV": "/proc/nowhere/venv"}
    done = subprocess.run(
        [ROOT / "board", *words.split()], env=environment, capture_output=True, text=True, timeout=60, check=False
    )
    assert (done.stdout or done.stderr).startswith("usage: ./board "), done.stderr
    assert done.returncode == (0 if words else 2)


def test_an_environment_that_another_tool_has_made_is_kept(checkout: Checkout) -> None:
    (checkout.venv / "bin").mkdir(parents=True)
    shutil.copy(checkout.python, checkout.venv / "bin/python")
    (checkout.venv / "pyvenv.cfg").write_text("uv = 0.9.0\n")
    assert checkout.run("status")[0] == 0
    assert checkout.calls() == ["uv"]


def test_the_environment_is_on_disk_before_it_counts_as_installed(checkout: Checkout, tmp_path: Path) -> None:
    (tmp_path / "sync").write_text('#!/bin/sh\nls -A "$2" >"$CALLS.synced"\n')
    (tmp_path / "sync").chmod(0o755)
    assert checkout.run("up", PATH=f"{tmp_path}:{os.environ['PATH']}")[0] == 0
    names = (tmp_path / "calls.synced").read_text().split()
    assert ".board-installing" in names
