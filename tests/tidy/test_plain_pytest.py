"""Checks that plain `pytest` runs the suites of the whole repository, and says what to run when it cannot run the given files."""

import os
import shlex
import signal
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest
from board_cli.services import ROOT
from waiting import wait_until

pytestmark = pytest.mark.full

# The files of a small repository with our plugins. Its conftest.py points the runner at the suites `first` and `second`.
FILES = {
    "pytest.ini": f"""
[pytest]
pythonpath = {shlex.quote(str(ROOT / "tools"))}
addopts = --disable-plugin-autoload -p tiers -p one_project
markers = full
""",
    "conftest.py": """
import pathlib, run_tests, suites
run_tests.ROOT = pathlib.Path(__file__).parent
run_tests.SUITES = [suites.Suite(name, name, name) for name in ("first", "second")]
""",
    "first/test_first.py": "def test_bad(): assert False",
    "second/test_second.py": "import pytest\ndef test_good(): pass\n@pytest.mark.full\ndef test_slow(): pass",
}


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    return tmp_path


def collect(*arguments: str, directory: str = ".") -> "subprocess.CompletedProcess[str]":
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", *arguments]
    return subprocess.run(command, cwd=ROOT / directory, capture_output=True, text=True, timeout=120, check=False)


def test_files_of_two_services_are_refused_with_the_command_that_runs_them() -> None:
    done = collect("article/tests/test_selectors.py", "read-view/tests/test_selectors.py::test_any", directory="services")
    assert done.returncode == pytest.ExitCode.USAGE_ERROR
    assert done.stderr.strip() == "ERROR: each service needs a pytest process of its own; run ./board test article read-view"


@pytest.mark.parametrize(
    ("words", "status", "ran", "printed"),
    [
        ("", 1, "test_bad test_good", "1 passed, 1 failed"),
        (". -x", 1, "test_bad", "0 passed, 1 failed"),
        ("--collect-only -q --ignore=first", 0, "", "second/test_second.py::test_good"),
        pytest.param("-k (", 4, "", "Wrong expression", marks=pytest.mark.soak),
        pytest.param("--stepwise", 2, "test_bad", "Interrupted", marks=pytest.mark.soak),
        pytest.param("-k good -v", 0, "test_good", "test_good PASSED", marks=pytest.mark.soak),
        pytest.param("-k slow", 5, "", "no test of the quick tier was selected", marks=pytest.mark.soak),
        pytest.param("--rootdir . -k slow . --tier full", 0, "test_slow", "1 passed, 0 failed", marks=pytest.mark.soak),
    ],
)
def test_the_whole_repository_runs_suite_by_suite(repository: Path, words: str, status: int, ran: str, printed: str) -> None:
    command = [sys.executable, "-m", "pytest", *words.split(), "--junitxml", "all.xml"]
    done = subprocess.run(command, cwd=repository, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == status, done.stdout + done.stderr
    assert printed in done.stdout
    assert sorted(case.get("name") for case in ElementTree.parse(repository / "all.xml").iter("testcase")) == ran.split()


@pytest.mark.soak
def test_ctrl_c_ends_the_suites(repository: Path) -> None:
    pid_file = repository / "pid"
    pid_file.touch()
    waits = "import os, pathlib, time\ndef test_waits(): pathlib.Path('pid').write_text(str(os.getpid())); time.sleep(100)"
    (repository / "first/test_first.py").write_text(waits)
    with subprocess.Popen([sys.executable, "-m", "pytest"], cwd=repository) as process:
        wait_until(pid_file.read_text, "the test has begun")
        process.send_signal(signal.SIGINT)
    assert process.returncode == pytest.ExitCode.INTERRUPTED
    with pytest.raises(ProcessLookupError):
        os.kill(int(pid_file.read_text()), 0)


def test_a_file_of_the_soak_tier_names_the_option_that_runs_it() -> None:
    assert "add --tier=soak" in collect("tests/python/test_pinned_wheels.py").stdout
