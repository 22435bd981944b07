"""`./board test` installs itself and passes in a fresh copy of this checkout: on the newest Python, and with macOS imitated.

`./board` is the project's launcher script, and `./board test` runs the quick tier, the fastest set of tests.
`foreign_environment` is the environment without the variables that configure Python, pytest or this project.
"""

import os
import shutil
import signal
import subprocess

import pytest
from macos_imitation import imitate_in, needs_linux, noted
from suites import SUITES
from wheels import ROOT, foreign_environment, must, run

NEWEST = "3.15"


@pytest.fixture
def checkout(tmp_path):
    """A copy as an unpacked ZIP file gives it: without .git, and under a path with spaces and Hangul."""
    return shutil.copytree(ROOT, tmp_path / "내려받은 board (1)", symlinks=True, ignore=ignored_by_git())


@pytest.fixture
def newest_python():
    for name in (os.environ.get("BOARD_NEWER_PYTHON"), f"python{NEWEST}"):
        if name and (found := shutil.which(name)) and run(ROOT, found, "--version").stdout.startswith(f"Python {NEWEST}."):
            return found
    pytest.skip(f"Python {NEWEST} is missing; install it, or name it in BOARD_NEWER_PYTHON")


@pytest.mark.timeout(1800)
def test_the_quick_tier_passes_on_the_newest_python(newest_python, checkout):
    run_quick_tier(checkout, PYTHON=newest_python, CC="false")  # With this compiler, every build of C code fails.
    assert run(checkout, checkout / ".venv/bin/python", "--version").stdout.startswith(f"Python {NEWEST}.")


@needs_linux
@pytest.mark.timeout(1800)
def test_the_quick_tier_passes_with_macos_imitated(checkout, tmp_path_factory):
    must(checkout, "./board", "help", "pictures")  # This installs what the tests need, which uv must do for Linux.
    imitate_in(checkout / ".venv")
    (temporary := checkout.parent / "tmp").symlink_to(tmp_path_factory.mktemp("private"))  # On macOS, /tmp and /var are links.
    run_quick_tier(checkout, TMPDIR=str(temporary))
    quick_suites = [suite for suite in SUITES if suite.has_quick_tests(ROOT)]
    assert sum("'pytest'" in command for _pid, command in noted(checkout / ".venv", "started")) >= len(quick_suites)
    assert noted(checkout / ".venv", "reverse-lookup") == []


def run_quick_tier(checkout, **variables):
    log, environment = checkout.parent / "output.log", foreign_environment() | variables
    with log.open("wb") as output:
        process = subprocess.Popen(
            ["./board", "test"], cwd=checkout, env=environment, stdout=output, stderr=output, start_new_session=True
        )
    try:
        status = process.wait()
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGTERM)  # The runner ends its suites when it gets this signal.
            process.wait()
    printed = log.read_text("utf-8", "replace")
    assert status == 0, printed[-20_000:]
    assert printed.endswith(" passed, 0 failed\n")


def ignored_by_git():
    """A filter for `shutil.copytree`. It reads .gitignore itself, so that the checkout need not be a repository."""
    # In .gitignore, a leading slash anchors a pattern at the root. At the root, all patterns apply.
    patterns = [line.rstrip("/") for line in (ROOT / ".gitignore").read_text("utf-8").split()]
    patterns.append("/.git")
    anywhere = [pattern for pattern in patterns if not pattern.startswith("/")]
    at_the_top = [pattern.removeprefix("/") for pattern in patterns]
    return lambda directory, names: shutil.ignore_patterns(*at_the_top if directory == str(ROOT) else anywhere)(directory, names)
