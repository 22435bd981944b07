"""Checks that plain `pytest` says in one line what to run when it cannot run the given files."""

import subprocess
import sys

import pytest
from board_cli.services import ROOT

pytestmark = pytest.mark.full


def collect(*arguments: str, directory: str = ".") -> "subprocess.CompletedProcess[str]":
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", *arguments]
    return subprocess.run(command, cwd=ROOT / directory, capture_output=True, text=True, timeout=120, check=False)


def test_files_of_two_services_are_refused_with_the_command_that_runs_them() -> None:
    done = collect("article/tests/test_selectors.py", "read-view/tests/test_selectors.py::test_any", directory="services")
    assert done.returncode == pytest.ExitCode.USAGE_ERROR
    assert done.stderr.strip() == "ERROR: each service needs a pytest process of its own; run ./board test article read-view"


def test_the_whole_repository_is_refused_too() -> None:
    assert "run ./board test servicekit " in collect().stderr


def test_a_file_of_the_soak_tier_names_the_option_that_runs_it() -> None:
    assert "add --tier=soak" in collect("tests/python/test_pinned_wheels.py").stdout
