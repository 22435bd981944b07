"""Checks that the files in .github agree with the repository. They run only on GitHub; actionlint checks their syntax."""

import json
import os
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path
from typing import Any

import yaml
from board_cli.services import ROOT
from run_tests import parse
from suites import SUITES


def load(name: str) -> dict[str, Any]:
    return yaml.safe_load((ROOT / ".github" / name).read_text("utf-8"))


def test_the_nightly_matrix_runs_every_suite_once(tmp_path: Path) -> None:
    # Like the runner's Python, this one has no installed packages.
    command = load("workflows/soak.yml")["jobs"]["list"]["steps"][-1]["run"].replace("python3", '"$PYTHON" -S')
    environment = os.environ | {"GITHUB_OUTPUT": str(tmp_path / "output"), "PYTHON": sys.executable}
    subprocess.run(["sh", "-ec", command], cwd=ROOT, env=environment, timeout=60, check=True)
    names = json.loads((tmp_path / "output").read_text().removeprefix("suites="))
    assert Counter(suite for name in names for suite in parse(["--soak", name]).suites) == Counter(SUITES)


def test_every_night_runs_the_whole_full_tier():
    program, *arguments = load("workflows/soak.yml")["jobs"]["full"]["steps"][-1]["run"].split()
    plan = parse(arguments)
    assert (program, plan.tier, plan.suites, plan.pytest_options) == (".ci/in-debian", "full", list(SUITES), [])


def test_the_four_jobs_of_a_push_run_every_suite_once() -> None:
    job = load("workflows/test.yml")["jobs"]["ci"]
    assert job["steps"][-1]["run"] == ".ci/in-debian --ci ${{ matrix.suites }}"
    plans = [parse(["--ci", *words.split()]) for words in job["strategy"]["matrix"]["suites"]]
    assert [(plan.tier, plan.pytest_options) for plan in plans] == [("ci", [])] * 4
    assert Counter(suite for plan in plans for suite in plan.suites) == Counter(SUITES)


def test_the_table_of_suites_to_run_names_suites_that_exist():
    section = (ROOT / "CONTRIBUTING.md").read_text("utf-8").partition("### Which suites to run")[2].partition("###")[0]
    cells = " ".join(line.split("|")[2] for line in section.splitlines() if line.startswith("|"))
    words = " ".join(re.findall(r"`([^`]+)`", cells.replace("./board test", "").replace("NAME", "popular"))).split()
    assert len(words) > 20
    assert parse(words).pytest_options == []


def test_actions_are_pinned_and_only_the_release_may_write() -> None:
    writers = []
    for path in sorted(ROOT.glob(".github/workflows/*.yml")):
        workflow = load(f"workflows/{path.name}")
        for name, job in workflow["jobs"].items():
            assert all(re.fullmatch(r"[\w/-]+@[0-9a-f]{40}", step["uses"]) for step in job["steps"] if "uses" in step), name
            if job.get("permissions", workflow["permissions"]) != {"contents": "read"}:
                writers.append(name)
    assert writers == ["release"]


def test_dependabot_leaves_out_only_the_packages_with_two_pins() -> None:
    (pip,) = (update for update in load("dependabot.yml")["updates"] if update["package-ecosystem"] == "pip")
    pins = Counter(re.findall(r"^([\w.-]+)==", (ROOT / "constraints.txt").read_text("utf-8"), re.MULTILINE))
    assert {entry["dependency-name"] for entry in pip["ignore"]} == {name for name, count in pins.items() if count > 1}


def test_release_builds_every_distribution_that_users_install() -> None:
    scripts = " ".join(step.get("run", "") for step in load("workflows/release.yml")["jobs"]["release"]["steps"])
    projects = scripts.partition("for project in ")[2].partition(";")[0].split()
    assert {".", "broker", "libs/celery", "libs/cluster", "libs/servicekit"} <= set(projects)
