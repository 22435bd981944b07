"""Tests of the shell script `./board`, with a fake Python that records the calls of venv and pip and installs nothing.

The launcher creates a virtual environment, installs the checkout's packages (MEMBERS) when their requirements have changed, and
then runs `python -m board_cli`. One installation calls tools/install.py, which is recorded as "pip", twice: for the build back
ends, and for the packages. The file `.board-installing` exists meanwhile.

Variables steer the fake Python: PIP_FAILS makes pip fail, PIP_WAITS makes it wait until that file exists, LOCKS is code to run
before the launcher's locking code, and FAKE_ALL keeps other calls from reaching the real Python. In place of a command, it prints
"runs ARGUMENTS data DATA_DIRECTORY". FAKE_VERSION is the version that it reports.
"""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from waiting import wait_until

ROOT = Path(__file__).resolve().parents[2]
MEMBERS = (
    "libs/wire",
    "libs/cluster",
    "libs/lessons",
    "libs/rules",
    "broker",
    "libs/events",
    "libs/servicekit",
    "services/article",
    "services/comment",
    "services/popular",
    "services/read-view",
    "cli",
    "simulation",
    "playground",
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
    *remind.py*) shift 2; exec "$@" 2>&1 ;;
    "-m compileall") echo "$*" >>"$CALLS.bytecode" ;;
    "-m pip" | */install.py*)
        printf 'pip %s\\n' "$*" >>"$CALLS"
        echo "Collecting one (from -r /내려받은 파일/requirements.txt (line 1))"
        [ -z "${{PIP_WAITS:-}}" ] || while [ ! -e "$PIP_WAITS" ]; do sleep 0.1; done
        [ -z "${{PIP_FAILS:-}}" ] || {{ echo "ERROR: no such version"; exit 1; }}
        echo "Installing collected packages: one" ;;
    *editable_wheels.py*)
        wheels=$2
        shift 2
        for member; do : >"$wheels/${{member##*/}}.whl"; done ;;
    *compile_walk.py*) echo compile >>"$CALLS" ;;
    "-m board_cli") printf 'runs %s data %s\\n' "$*" "$BOARD_DATA" ;;
    "-c import pip") exit 0 ;;
    -c*fcntl*) [ -n "${{FAKE_ALL:-}}" ] || exec '{sys.executable}' $safe -c "${{LOCKS:-}}$2" "$3" ;;
    *) [ -n "${{FAKE_ALL:-}}" ] || exec '{sys.executable}' $safe "$@" ;;
esac
"""


class Checkout:
    """A minimal checkout with the launcher, in a directory whose name has a space."""

    def __init__(self, directory: Path) -> None:
        self.root = directory / "check out"
        self.calls_path = directory / "calls"
        self._seen = 0
        for member in MEMBERS:
            (self.root / member).mkdir(parents=True)
            (self.root / member / "pyproject.toml").write_text(f"# {member}")
        shutil.copy(ROOT / "pyproject.toml", self.root)
        (self.root / "constraints.txt").write_text("pytest==1")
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

    def calls(self) -> list[str]:
        """Return the calls of `venv` and `pip` since this method was last called."""
        # The file stays: a launcher that is still running may be writing to it.
        lines = self.calls_path.read_text().splitlines()[self._seen :] if self.calls_path.exists() else []
        self._seen += len(lines)
        return [" ".join(line.split()[:1] + [word for word in line.split() if word == "--clear"]) for line in lines]


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    return Checkout(tmp_path)


@pytest.mark.full
def test_an_extra_is_installed_once_when_it_is_needed(checkout: Checkout, tmp_path: Path) -> None:
    """An extra is a set of optional dependencies: s3 for uploads in a bucket, and otel for tracing."""
    (tmp_path / "keys").mkdir()
    (tmp_path / "keys/uploads.json").write_text('{"bucket": "s3://bucket"}')
    assert "the extra" not in checkout.run("up", OTEL_TRACES_EXPORTER="otlp", OTEL_SDK_DISABLED="true")[2]
    assert checkout.run("up", BOARD_UPLOADS="s3://bucket", PIP_FAILS="1")[0] == 1
    assert "the extra s3" in checkout.run("up", "--data", str(tmp_path))[2]
    assert "django-storages" in (checkout.venv / "optional.txt").read_text()
    assert "the extra otel" in checkout.run("up", OTEL_TRACES_EXPORTER="otlp")[2]
    assert "venv --clear" not in checkout.calls()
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
    assert checkout.calls() == ["venv", "pip", "pip", "pip", "pip"]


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
    assert checkout.calls() == ["venv --clear", "pip", "pip"]


def contents_of(directory: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.full
@pytest.mark.parametrize("kind", ["copy", "hard links", "linked environment", "made by another tool"])
def test_a_copied_checkout_gets_a_new_environment_and_leaves_the_original_alone(checkout: Checkout, kind: str) -> None:
    checkout.run("status", FAKE_ALL="1")
    checkout.calls()
    if kind == "linked environment":
        checkout.venv.symlink_to(checkout.venv.rename(checkout.root.with_name("another disk")))
    elif kind == "made by another tool":
        (checkout.venv / "pyvenv.cfg").write_text("")
    original = contents_of(checkout.venv)
    copy_file = os.link if kind == "hard links" else shutil.copy2
    checkout.root = shutil.copytree(checkout.root, checkout.root.with_name("a copy"), symlinks=True, copy_function=copy_file)
    for _ in range(2):
        assert checkout.run("status", FAKE_ALL="1")[0] == 0
    assert checkout.calls() == ["venv" if kind == "linked environment" else "venv --clear", "pip", "pip"]
    assert contents_of(checkout.venv) == original


@pytest.mark.full
@pytest.mark.parametrize("is_inside", [True, False])
def test_a_moved_checkout_keeps_only_an_environment_that_has_stayed(checkout: Checkout, tmp_path: Path, is_inside: bool) -> None:
    variables = {"FAKE_ALL": "1", "BOARD_VENV": "" if is_inside else str(tmp_path / "outside")}
    checkout.run("status", **variables)
    checkout.calls()
    checkout.root = checkout.root.rename(tmp_path / "moved")
    assert checkout.run("status", **variables)[0] == 0
    assert checkout.calls() == (["venv --clear", "pip", "pip"] if is_inside else ["pip", "pip"])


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
    assert "Collecting one\n" in error
    assert error.endswith("board: installed\n")
    assert checkout.calls() == ["venv", "pip", "pip"]
    assert checkout.run("status") == (0, f"runs -m board_cli status data {checkout.root}/data\n", "")
    assert checkout.calls() == []


@pytest.mark.full
def test_installation_uses_the_pinning_installer_and_no_build_isolation(checkout: Checkout) -> None:
    checkout.run("status")
    first, second = [line for line in checkout.calls_path.read_text().splitlines() if line.startswith("pip ")]
    installer = f"{checkout.root}/tools/install.py"
    assert first.endswith(f"{installer} pdm-backend setuptools")
    assert "--no-build-isolation" in second
    assert installer in second
    assert all(f"{checkout.venv}/wheels/{Path(member).name}.whl" in second for member in MEMBERS)
    assert "--group" not in second


@pytest.mark.full
@pytest.mark.parametrize(
    ("file", "old", "new", "reinstalls"),
    [
        ("constraints.txt", "pytest==1", "pytest==2", True),
        ("constraints.txt", "pytest==1", "# A comment.\npytest==1  # Another one.", False),
        ("cli/pyproject.toml", "board_command:main", "board_command:other", True),
        ("services/read-view/pyproject.toml", '"../../libs/events"', '"../../libs/events", "numpy"', True),
        ("services/read-view/pyproject.toml", "[tool.pdm.build]", '[tool.pdm.build]\npackage-dir = "lib"', True),
        ("services/read-view/pyproject.toml", '/openapi",\n]', '/openapi",\n]\n[project.scripts]\nview = "view:main"', True),
        ("services/read-view/pyproject.toml", "routes = [", 'routes = [\n    "/v1/tags/{tag}",', False),
        ("services/read-view/pyproject.toml", "[tool.bundle]", "[tool.ruff]\nfix = true\n\n# A comment.\n[tool.bundle]", False),
        ("services/read-view/pyproject.toml", 'description = "', 'description = "Tagged. ', False),
    ],
)
def test_only_a_change_that_affects_the_installation_causes_a_reinstall(
    checkout: Checkout, file: str, old: str, new: str, reinstalls: bool
) -> None:
    path = checkout.root / file
    if path.suffix == ".toml":
        shutil.copy(ROOT / file, path)
    checkout.run("status")
    checkout.calls()
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))
    assert checkout.run("status")[0] == 0
    assert checkout.calls() == (["pip", "pip"] if reinstalls else [])


@pytest.mark.full
def test_service_without_requirements_is_put_on_the_path_without_a_reinstall(checkout: Checkout) -> None:
    checkout.run("status")
    checkout.calls()
    listing, service = checkout.venv / "lib/python3/site-packages/board-services.pth", checkout.root / "services/word-count"
    listing.parent.mkdir(parents=True)
    service.mkdir()
    shutil.copy(ROOT / "cli/service_template/pyproject.toml.tpl", service / "pyproject.toml")
    assert checkout.run("status")[0] == 0
    assert (checkout.calls(), listing.read_text()) == ([], f"{service}/src\n")

    (service / "pyproject.toml").write_text('dependencies = ["numpy"]\n')
    assert checkout.run("status")[0] == 0
    assert (checkout.calls(), listing.read_text().strip()) == (["pip", "pip"], "")
    assert "word-count.whl" in checkout.calls_path.read_text()


@pytest.mark.full
def test_record_loop_is_compiled_once_and_after_an_edit_without_a_reinstall(checkout: Checkout) -> None:
    source = checkout.root / "broker/src/tinykraft/log/record_walk.py"
    source.parent.mkdir(parents=True)
    source.write_text("# first")
    checkout.run("check")
    assert checkout.calls().count("compile") == 1
    checkout.run("broker")
    assert checkout.calls() == []

    source.write_text("# edited")
    checkout.run("down")
    checkout.run("up", TINYKRAFT_COMPILED="0")
    assert checkout.calls() == []
    checkout.run("broker")
    assert checkout.calls() == ["compile"]


@pytest.mark.full
@pytest.mark.parametrize("next_command", ["up", "test", "check"])
def test_only_the_first_start_leaves_the_record_loop_to_the_supervisor(checkout: Checkout, next_command: str) -> None:
    source, request = checkout.root / "broker/src/tinykraft/log/record_walk.py", checkout.venv / ".board-compile-later"
    source.parent.mkdir(parents=True)
    source.touch()
    checkout.run("up")
    assert "compile" not in checkout.calls() and request.exists()
    checkout.run(next_command)
    assert "compile" in checkout.calls() and not request.exists()


@pytest.mark.full
def test_bytecode_of_the_libraries_is_compiled_for_the_full_tier_and_not_for_a_start(checkout: Checkout) -> None:
    compiled = checkout.calls_path.with_suffix(".bytecode")
    checkout.run("up")
    assert f"{checkout.venv}/lib" not in compiled.read_text()
    assert (checkout.venv / ".board-without-bytecode").exists()
    checkout.run("test", "--full")
    assert f"{checkout.venv}/lib" in compiled.read_text()
    assert not (checkout.venv / ".board-without-bytecode").exists()


def test_docs_requirements_are_installed_only_for_the_docs_command(checkout: Checkout) -> None:
    checkout.run("up")
    checkout.run("test")
    assert "--group=docs" not in checkout.calls_path.read_text()
    assert checkout.run("docs", "--build")[1] == f"runs -m board_cli docs --build data {checkout.root}/data\n"
    assert checkout.calls_path.read_text().endswith("--group=docs\n")
    checkout.calls()
    for command in ("docs", "up", "test"):
        assert checkout.run(command)[0] == 0
    assert checkout.calls() == []


@pytest.mark.full
def test_test_requirements_are_installed_only_for_test_and_check(checkout: Checkout) -> None:
    checkout.run("status")
    checkout.calls()
    assert checkout.run("test", "-k", "x")[1] == f"runs -m board_cli test -k x data {checkout.root}/data\n"
    assert checkout.run("check")[0] == 0
    assert checkout.run("test")[0] == 0
    assert checkout.calls() == ["pip"]
    manifest = checkout.root / "pyproject.toml"
    manifest.write_text(manifest.read_text().replace("[tool.ruff]", "[tool.ruff]\nfix = true"))
    checkout.run("test")
    manifest.write_text(manifest.read_text().replace("quick = [", 'quick = ["numpy",'))
    checkout.run("status")
    assert checkout.calls() == []
    checkout.run("test")
    assert checkout.calls() == ["pip"]


@pytest.mark.full
@pytest.mark.parametrize("words", ["test --full", "test --quick --soak", "test browser", "test -k name", "check"])
def test_only_the_quick_tier_gets_the_short_list_of_requirements(checkout: Checkout, words: str) -> None:
    checkout.run("test")
    checkout.run("test", "--quick", "-x")
    assert checkout.calls() == ["venv", "pip", "pip"]
    assert checkout.calls_path.read_text().endswith("--group=quick\n")
    checkout.run(*words.split())
    assert checkout.calls_path.read_text().endswith("--group=test\n")


@pytest.mark.full
def test_tools_that_cannot_be_downloaded_leave_the_board_installed(checkout: Checkout) -> None:
    checkout.run("up")
    assert checkout.run("test", PIP_FAILS="1")[0] == 1
    checkout.calls()
    assert checkout.run("down")[0] == 0
    assert checkout.calls() == []


@pytest.mark.full
@pytest.mark.parametrize(("version", "is_too_new"), [("3.15.1", False), ("3.16.0a1", True)])
def test_failed_installation_says_if_python_is_newer_than_the_pins(checkout: Checkout, version: str, is_too_new: bool) -> None:
    code, _, error = checkout.run("up", PIP_FAILS="1", FAKE_VERSION=version)
    assert code == 1
    assert ("Python 3.16 is newer than the pinned packages" in error) == is_too_new
    assert ("PYTHON=python3.15 ./board" in error) == is_too_new
    assert checkout.run("up", FAKE_VERSION=version)[0] == 0


@pytest.mark.full
def test_failed_installation_is_reported_and_retried_at_the_next_call(checkout: Checkout) -> None:
    code, out, error = checkout.run("status", PIP_FAILS="1")
    assert (code, out) == (1, "")
    assert "ERROR: no such version" in error
    assert "the installation failed" in error
    checkout.calls()
    code, out, _ = checkout.run("status")
    assert (code, out[:4]) == (0, "runs")


@pytest.mark.full
def test_killed_installation_is_restarted_from_scratch(checkout: Checkout, tmp_path: Path) -> None:
    process = checkout.start("status", PIP_WAITS=str(tmp_path / "never"))
    wait_until(lambda: (checkout.venv / ".board-installing").exists() and "pip" in checkout.calls(), "pip at work")
    os.killpg(process.pid, signal.SIGKILL)
    process.communicate()
    code, out, error = checkout.run("status")
    assert (code, out[:4]) == (0, "runs")
    assert "making" in error
    assert checkout.calls() == ["venv --clear", "pip", "pip"]
    assert not (checkout.venv / ".board-installing").exists()


@pytest.mark.full
def test_second_launcher_waits_while_the_first_installs(checkout: Checkout, tmp_path: Path) -> None:
    go_on = tmp_path / "go on"
    first = checkout.start("status", PIP_WAITS=str(go_on))
    wait_until((checkout.venv / ".board-installing").exists, "the first at work")
    second = checkout.start("status")
    assert second.stderr is not None
    assert second.stderr.readline() == "board: waiting for another ./board that is installing\n"
    go_on.touch()
    for process in (first, second):
        out, _ = process.communicate(timeout=60)
        assert (process.returncode, out[:4]) == (0, "runs")
    assert checkout.calls() == ["venv", "pip", "pip"]


@pytest.mark.full
def test_launcher_waits_for_the_pip_of_a_killed_launcher(checkout: Checkout, tmp_path: Path) -> None:
    """Only the shell is killed; its pip still writes into the environment."""
    go_on = tmp_path / "go on"
    first = checkout.start("status", PIP_WAITS=str(go_on))
    wait_until(lambda: "pip" in checkout.calls(), "pip at work")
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


def test_read_only_checkout_uses_the_cache_directory() -> None:
    nobody = 65534
    # Root can write everywhere, and nobody else can look into pytest's directories or a private TMPDIR, as on macOS.
    with tempfile.TemporaryDirectory(dir="/tmp" if os.geteuid() == 0 else None) as directory:
        Path(directory).chmod(0o777)
        checkout = Checkout(Path(directory))
        for path in [checkout.root, *checkout.root.rglob("*")]:
            path.chmod(0o555)
        process = subprocess.run(
            [str(checkout.root / "board"), "status"],
            env=checkout.environment(XDG_CACHE_HOME=f"{directory}/cache", FAKE_ALL="1"),
            user=nobody if os.geteuid() == 0 else None,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        checkout.root.chmod(0o755)
        assert process.returncode == 0, process.stderr
        assert f"data {directory}/cache/board/" in process.stdout
        assert not checkout.venv.exists()
        for path in checkout.root.rglob("*"):
            path.chmod(0o755)


@pytest.mark.full
def test_distribution_that_left_the_checkout_is_uninstalled(checkout: Checkout) -> None:
    """Otherwise pytest would still load its plugin, and every session would fail because the plugin's files are gone."""
    checkout.run("status")
    # The name of each installed distribution, where it was installed from, and whether it is editable.
    for name, place, editable in (
        ("board-broker", checkout.root / "broker", "true"),
        ("board-moved", checkout.root.parent / "where it was", "true"),
        ("tinykraft", checkout.root / "broker", "true"),
        ("somebodys", checkout.root.parent, "true"),
        ("requests", checkout.root.parent / "requests.whl", "false"),
        ("board-built", checkout.venv / "wheels" / "board_built-0.1.0-0.editable-py3-none-any.whl", "false"),
    ):
        directory = checkout.venv / "lib/python3.11/site-packages" / f"{name.replace('-', '_')}-0.1.0.dist-info"
        directory.mkdir(parents=True)
        (directory / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {name}\nVersion: 0.1.0\n")
        (directory / "direct_url.json").write_text(f'{{"dir_info": {{"editable": {editable}}}, "url": "{place.as_uri()}"}}')
    (checkout.root / "broker" / "pyproject.toml").write_text('[project]\nname = "tinykraft"\n')
    checkout.calls_path.unlink()
    assert checkout.run("status")[0] == 0
    uninstalled = [line.split()[5:] for line in checkout.calls_path.read_text().splitlines() if " uninstall " in line]
    assert [sorted(names) for names in uninstalled] == [["board-broker", "board-built", "board-moved"]]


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


@pytest.mark.parametrize(
    ("file", "text"),
    [("pyvenv.cfg", "uv = 0.9.0\n"), ("lib/python3.11/site-packages/tinykraft_board-1.0.0.dist-info/INSTALLER", "uv")],
    ids=["made by uv", "taken over by uv"],
)
def test_an_environment_of_uv_is_left_alone(tmp_path: Path, file: str, text: str) -> None:
    checkout = Checkout(tmp_path)
    mark = checkout.venv / file
    mark.parent.mkdir(parents=True)
    mark.write_text(text)
    assert checkout.run("status")[0] == 0
    assert (checkout.root / ".venv-board/.board-installed").exists()
    assert [path for path in checkout.venv.rglob("*") if path.is_file()] == [mark]


def test_the_environment_is_on_disk_before_it_counts_as_installed(checkout: Checkout, tmp_path: Path) -> None:
    (tmp_path / "sync").write_text('#!/bin/sh\nls -A "$2" >"$CALLS.synced"\n')
    (tmp_path / "sync").chmod(0o755)
    assert checkout.run("up", PATH=f"{tmp_path}:{os.environ['PATH']}")[0] == 0
    names = (tmp_path / "calls.synced").read_text().split()
    assert "wheels" in names and ".board-installed" not in names
