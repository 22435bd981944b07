"""Checks what `.ci/run` runs: which tier its arguments choose, and that the ci tier has a real run of each kind of system."""

import os
import shutil
import subprocess
import sys

import pytest
from board_cli.services import ROOT
from run_tests import parse

pytestmark = pytest.mark.ci
TIMEOUT_SECONDS = 120
NEWEST_FORMAT = max(int(path.stem.split("-")[1]) for path in ROOT.glob("tests/promises/testdata/format-*.json"))
# Without this list, a lost mark would silently move such a test to the nightly run.
REAL_RUNS = {
    "PostgreSQL": "tests/promises/test_data.py::test_databases_of_postgresql_open",
    "a browser": "tests/browser/test_people.py::test_post_is_written_answered_edited_and_deleted",
    "crash points": "tests/crash/test_services_crash_points.py::test_crash_at_the_point_loses_and_duplicates_nothing",
    "a killed leader": "tests/e2e/test_drills.py::test_drill_observes_the_expected_guarantee[leader-dies]",
    "real Kafka clients": "tests/conformance/test_java_clients.py::test_java_scenario_prints_the_expected_results",
    "Apache Kafka as the judge": "tests/conformance/test_java_tools.py::test_tool_output_is_identical_for_both_brokers",
    "the newest data": f"tests/promises/test_data.py::test_a_data_directory_opens[format-{NEWEST_FORMAT}]",
    "the documented names": "tests/promises/test_documented.py::test_what_the_last_release_documented_exists",
    "the public API": "tests/promises/test_public_api.py::test_clients_of_the_last_release_keep_working",
    "a power cut": "tests/hosts/test_project_power_cuts.py::test_a_power_cut_loses_no_order_and_no_task",
    "private posts": "tests/e2e/test_private.py::test_no_route_shows_a_post_to_those_who_may_not_read_it",
    "Compose": "tests/compose/test_compose.py::test_seed_groups_and_verify_commands_work",
}
# With these programs replaced, `.ci/run` installs and starts nothing.
INSTALLERS = ("apt-get", "docker", "localedef", "micromamba", "systemctl")


def test_ci_tier_has_a_real_run_of_each_kind():
    files = sorted({test.partition("::")[0] for test in REAL_RUNS.values()})
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "--tier=ci", *files]
    collected = subprocess.check_output(command, cwd=ROOT, text=True, timeout=TIMEOUT_SECONDS)
    assert [kind for kind, test in REAL_RUNS.items() if test not in collected] == []


@pytest.mark.full
def test_webs_tests_run_on_postgresql_from_the_full_tier_on():
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "services/web/tests/accounts"]
    ci, full = (
        subprocess.check_output([*command, f"--tier={tier}"], cwd=ROOT, text=True, timeout=TIMEOUT_SECONDS)
        for tier in ("ci", "full")
    )
    assert ("sqlite]" in ci, "postgresql]" in ci, "postgresql]" in full) == (True, False, True)


def write_script(path, body):
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)


@pytest.fixture
def run_ci(tmp_path):
    """Return a function that runs a copy of `.ci/run`, and returns its exit status and the arguments of its calls of ./board."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    write_script(tmp_path / "board", 'echo "$*" >>calls; [ "$1" != "$FAILING" ]')
    for name in INSTALLERS:
        write_script(tmp_path / "bin" / name, "exit 0")

    def run(arguments, failing=""):
        environment = {"PATH": f"{tmp_path}/bin:{os.environ['PATH']}", "HOME": str(tmp_path), "FAILING": failing}
        command = ["sh", tmp_path / ".ci/run", *arguments.split()]
        done = subprocess.run(command, env=environment, timeout=TIMEOUT_SECONDS, check=False)
        calls = [line.split() for line in (tmp_path / "calls").read_text().splitlines()]
        return done.returncode, {name: words for name, *words in calls}

    return run


@pytest.mark.parametrize(
    ("arguments", "tier", "other_commands"),
    [
        ("", "ci", {"check", "docs"}),
        ("--full", "full", {"check", "docs", "page"}),
        ("browser", "full", set()),
        ("--ci browser", "ci", set()),
        ("-k segment", "full", set()),
    ],
)
def test_arguments_choose_the_tier_and_only_a_whole_run_has_the_checks(run_ci, arguments, tier, other_commands):
    status, calls = run_ci(arguments)
    assert (status, parse(calls.pop("test")).tier, calls.keys()) == (0, tier, other_commands)


@pytest.mark.parametrize("command", ["check", "test", "docs"])
def test_each_command_can_fail_the_run(run_ci, command):
    status, _ = run_ci("", failing=command)
    assert status == 1
