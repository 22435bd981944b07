"""Runs the broker and its tests with Python for Windows under Wine."""

import contextlib
import os
import signal
import xml.etree.ElementTree as ElementTree

import pytest
from conformance.dump_log import dump_log_problems
from peers.fixtures import jars  # noqa: F401 - the fixture kafka_jars
from peers.wine import ROOT, WindowsPython, WineMissing, windows_path
from tinykraft.testing import BrokerProcess
from windows.moved_data import NAMES, add_records, check_records

# The files of the client and crash tests that are not run, each with its reason.
CANNOT_APPLY = {
    "conformance/test_examples.py": "it runs programs of Linux: shell scripts, Go and Node.js",
    "conformance/test_cli.py": "Java",
    "conformance/test_cluster_tools.py": "Java",
    "conformance/test_compose_settings.py": "Java",
    "conformance/test_cluster_values.py": "Java",
    "conformance/test_compaction.py": "Java",
    "conformance/test_consumer_groups_on_disk.py": "Java",
    "conformance/test_dynamic_quorum.py": "Java",
    "conformance/test_features.py": "Java",
    "conformance/test_share_groups_tools.py": "Java",
    "conformance/test_transactions_on_disk.py": "Java",
    "conformance/test_java_clients.py": "Java",
    "conformance/test_java_tools.py": "Java",
    "conformance/test_warm_jvm.py": "Java",
    "conformance/test_dump_log.py": "Java",
    "crash/test_migration.py": "Java",
    "crash/test_migration_of_groups.py": "Java",
    "crash/test_migration_of_quorums.py": "Java",
    "crash/test_migration_of_security.py": "Java",
    "crash/test_migration_of_transactions.py": "Java",
    "crash/test_capture.py": "it captures packets with a raw socket of Linux",
    "crash/test_few_descriptors.py": "Windows has no `ulimit -n`",
    "crash/test_rolling_upgrade.py": "earlier releases do not run on Windows",
    "crash/test_upgrade_and_growth.py": "earlier releases do not run on Windows",
    "crash/test_upgrade_from_releases.py": "earlier releases do not run on Windows",
    "crash/test_services_crash_points.py": "the board does not run on Windows",
    "crash/test_services_under_load.py": "the board does not run on Windows",
}
# Each file gets its own process, because clients that earlier tests have left open slow Wine's server down.
CLIENT_AND_CRASH_TESTS = [
    f"tests/{suite}/{path.name}"
    for suite in ("conformance", "crash")
    for path in sorted((ROOT / "tests" / suite).glob("test_*.py"))
    if f"{suite}/{path.name}" not in CANNOT_APPLY
]
# The tests of the code that differs on Windows.
UNIT_TESTS = [
    "broker/tests/storage/test_port.py",
    "broker/tests/storage/test_real.py",
    "broker/tests/network/test_port.py",
    "broker/tests/network/test_real.py",
    "broker/tests/clock/test_real.py",
    "broker/tests/cli",
    "broker/tests/testing",
    "broker/tests/test_pytest_tinykraft.py",
    "cli/tests/test_on_windows.py",
    "libs/servicekit/tests/test_own_project.py",
]


@pytest.fixture
def run_pytest(tmp_path):
    """Return a function that runs pytest on Windows. It asserts that no test fails, and that at least one passes."""
    try:
        python = WindowsPython()
    except WineMissing as missing:
        pytest.skip(f"Wine: {missing}")

    def run(*arguments, **variables):
        report = tmp_path / "report.xml"
        options = ["-q", "-pno:cacheprovider", f"--junitxml={windows_path(report)}", f"--basetemp={windows_path(tmp_path / 't')}"]
        python.environment |= variables
        with python.start("-m", "pytest", *options, *arguments) as process:
            try:
                output = process.stdout.read().decode(errors="replace")
            except BaseException:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                raise
        print(output)
        assert process.returncode == 0
        counts = ElementTree.parse(report).find("testsuite").attrib
        assert int(counts["tests"]) > int(counts["skipped"])
        return counts

    return run


@pytest.mark.timeout(900)  # The first run installs Python for Windows.
def test_a_broker_works_on_windows_with_the_data_of_linux_and_back(run_pytest, kafka_jars, tmp_path):
    directory = tmp_path / "moved"
    with BrokerProcess(directory=directory) as broker:
        add_records(broker, "linux")
    counts = run_pytest("tests/windows/scenario.py", MOVED_DATA=windows_path(directory))
    assert counts["skipped"] == "0"
    with BrokerProcess(directory=directory) as broker:
        check_records(broker, ["linux", "windows"])
    assert {f"{name}-0" for name in NAMES} <= {path.name for path in broker.data.iterdir()}
    assert dump_log_problems(broker.data) == []


def test_every_file_that_is_left_out_exists():
    assert [name for name in CANNOT_APPLY if not (ROOT / "tests" / name).is_file()] == []


@pytest.mark.soak
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("path", [*CLIENT_AND_CRASH_TESTS, *UNIT_TESTS])
def test_the_brokers_own_tests_pass_on_windows(run_pytest, path):
    # A single test that needs Java skips itself.
    options = ["--noconftest"] if path.startswith(("cli/", "libs/")) else []  # Their conftest.py files set up the board.
    run_pytest(path, *options, "--tier=soak" if path.startswith("tests/crash") else "--tier=full")
