"""Celery's own integration suite, from the source distribution of the pinned version, with this transport as its broker.

Results go to Valkey, which most of the suite needs. Only the tests that the README names as unsupported may fail.

The fixture `ours` is a tinykraft broker, for which the transport is written. `must` runs a program and fails if it fails, and
`foreign_environment` is the environment without this project's variables.
"""

import os
import re
import signal
import subprocess
import sys
import tarfile
from contextlib import suppress
from importlib.metadata import version
from pathlib import Path
from xml.etree import ElementTree

import pytest
from peers.valkey import valkey
from wheels import foreign_environment, install_into, must

README = Path(__file__).resolve().parents[1] / "README.md"
PACKAGES = ("psutil", "pydantic", "pytest-rerunfailures", "sqlalchemy")
PLUGINS = ("celery.contrib.pytest", "pytest_rerunfailures", "pytest_timeout")
# These need Azure, or name hosts or ports that are not ours, such as amqp://foobar:1234. None uses the transport.
FILES_LEFT_OUT = ("test_backend.py", "test_request_backend_down.py")
TESTS_LEFT_OUT = (
    "test_worker.py::test_run_worker",
    "test_inspect.py::test_Inspect::test_report_with_multiserver_result_backend",
)
# A run in which far fewer tests pass has skipped them or has not found them.
PASSED_MIN = 370
TIMEOUT_S = 3600


def unsupported():
    """The tests in the list under the README's heading, as `module.class.function`."""
    section = README.read_text("utf-8").split("## Celery's integration suite\n")[1].split("\n## ")[0]
    return set(re.findall(r"^- `(test_[\w.]+)`", section, re.MULTILINE))


def unpack_suite(directory):
    """Only the tests and their settings are unpacked, so they run against the installed Celery."""
    release = f"celery-{version('celery')}"
    download = ("download", "-q", "--no-deps", "--no-binary=celery", "--no-build-isolation", f"celery=={version('celery')}")
    must(directory, sys.executable, "-m", "pip", *download)
    with tarfile.open(directory / f"{release}.tar.gz") as archive:
        for member in archive:
            if member.isfile() and re.fullmatch(rf"{release}/(pyproject\.toml|t/(integration/)?\w+\.py)", member.name):
                (directory / member.name).parent.mkdir(parents=True, exist_ok=True)
                (directory / member.name).write_bytes(archive.extractfile(member).read())
    patch_race(directory / release / "t/integration/test_tasks.py")
    return directory / release


def patch_race(path):
    """Some tests reset a flag after they send a task, which undoes what a quick worker has set by then."""
    text, count = re.subn(r"( +res = \w+\.delay\(\)\n)( +assertion_result = False\n)", r"\2\1", path.read_text("utf-8"))
    assert count, "Celery has mended this race: remove patch_race"
    path.write_text(text, "utf-8")


def run_file(source, environment, file):
    """The outcome of each test, by its name without parameters: a list of (name, "passed" | "skipped" | "failed")."""
    command = [sys.executable, "-m", "pytest", f"t/integration/{file}", "-v", "--timeout=300", f"--junit-xml={file}.xml"]
    command += [f"-p{plugin}" for plugin in PLUGINS] + [f"--deselect=t/integration/{test}" for test in TESTS_LEFT_OUT]
    with (source / f"{file}.log").open("w") as log:
        suite = subprocess.Popen(command, cwd=source, env=environment, stdout=log, stderr=log, start_new_session=True)
    try:
        assert suite.wait(TIMEOUT_S) in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED), f"see {log.name}"
    finally:
        with suppress(ProcessLookupError):
            os.killpg(suite.pid, signal.SIGKILL)
        suite.wait()
    outcomes = []
    for case in ElementTree.parse(source / f"{file}.xml").iter("testcase"):
        name = f"{case.get('classname')}.{case.get('name')}".removeprefix("t.integration.").partition("[")[0]
        tags = {child.tag for child in case}
        outcomes.append((name, "failed" if tags & {"failure", "error"} else "skipped" if "skipped" in tags else "passed"))
    return outcomes


@pytest.mark.soak
@pytest.mark.timeout(TIMEOUT_S + 600)
def test_only_tests_listed_as_unsupported_in_the_readme_fail(ours, tmp_path):
    allowed, source, packages = unsupported(), unpack_suite(tmp_path), tmp_path / "packages"
    install_into(packages, *PACKAGES)
    with valkey(tmp_path) as results:
        environment = foreign_environment() | {
            "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
            "PYTHONPATH": str(packages),
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
            "PYTEST_PLUGINS": "tinykraft_celery",
            "TEST_BROKER": f"tinykraft://{ours.bootstrap_servers}/integration",
            "TEST_BACKEND": results.url,
            "WORKER_LOGLEVEL": "INFO",  # some tests read the worker's log
            "REDIS_HOST": "127.0.0.1",
            "REDIS_PORT": str(results.port),
        }
        # A process for each file, because some leave state behind that fails others, such as subscriptions to results.
        files = sorted(path.name for path in source.glob("t/integration/test_*.py") if path.name not in FILES_LEFT_OUT)
        outcomes = [outcome for file in files for outcome in run_file(source, environment, file)]
    failed = {name for name, outcome in outcomes if outcome == "failed"}
    assert failed - allowed == set(), f"see the logs in {source}"
    assert allowed - failed == set(), "the README calls tests unsupported that do not fail"
    assert sum(outcome == "passed" for _, outcome in outcomes) >= PASSED_MIN
