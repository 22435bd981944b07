"""`./board test` installs itself and passes on the newest Python that we support, in a fresh copy of this checkout.

`./board` is the project's launcher script, and `./board test` runs the quick tier, the fastest set of tests.
`foreign_environment` is the environment without the variables that configure Python, pytest or this project.
"""

import os
import shutil
import signal
import subprocess

import pytest
from wheels import ROOT, foreign_environment, run

NEWEST = "3.14"


@pytest.fixture
def newest_python():
    for name in (os.environ.get("BOARD_NEWER_PYTHON"), f"python{NEWEST}"):
        if name and (found := shutil.which(name)) and run(ROOT, found, "--version").stdout.startswith(f"Python {NEWEST}."):
            return found
    pytest.skip(f"Python {NEWEST} is missing; install it, or name it in BOARD_NEWER_PYTHON")


@pytest.mark.timeout(1800)
def test_the_quick_tier_passes_on_the_newest_python(newest_python, tmp_path):
    checkout, log = tmp_path / "checkout", tmp_path / "output.log"
    shutil.copytree(ROOT, checkout, symlinks=True, ignore=ignored_by_git())
    environment = foreign_environment() | {"PYTHON": newest_python}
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
    assert run(checkout, checkout / ".venv/bin/python", "--version").stdout.startswith(f"Python {NEWEST}.")


def ignored_by_git():
    """A filter for `shutil.copytree`. It reads .gitignore itself, so that the checkout need not be a repository."""
    # In .gitignore, a leading slash anchors a pattern at the root. At the root, all patterns apply.
    patterns = [line.rstrip("/") for line in (ROOT / ".gitignore").read_text("utf-8").split()]
    anywhere = [pattern for pattern in patterns if not pattern.startswith("/")]
    at_the_top = [pattern.removeprefix("/") for pattern in patterns]
    return lambda directory, names: shutil.ignore_patterns(*at_the_top if directory == str(ROOT) else anywhere)(directory, names)
