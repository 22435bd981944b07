"""Checks the Prometheus alert rules in deploy/monitoring against docs/metrics.md (the guide) and the list of services.

tests/e2e checks that the services really serve the metrics that the rules name.
"""

import re
import shutil
from pathlib import Path

import pytest
import yaml
from board_cli.services import ROOT, SERVICES
from kubernetes.release import run
from tinykraft_cluster.monitor.metrics import group_metrics
from tinykraft_cluster.monitor.polls import Poll

GROUPS = yaml.safe_load((ROOT / "deploy/monitoring/alerts.yml").read_text())["groups"]
RULES = {rule["alert"]: rule["expr"] for group in GROUPS for rule in group["rules"]}


def test_the_rules_watch_exactly_the_broker_metrics_that_the_guide_says_to_watch() -> None:
    guide = (ROOT / "docs/metrics.md").read_text()
    section = guide.partition("## What to watch")[2].partition("\n## ")[0]
    used = set(re.findall(r"\b(?:kafka|tinykraft|process)_\w+", " ".join(RULES.values())))
    # The broker's tests check that it serves every metric of the guide.
    # The rules use every metric of the table "What to watch", and none that the guide lacks.
    assert set(re.findall(r"(?m)^\| `(\w+)`", section)) <= used <= set(re.findall(r"`(\w+)`", guide))


def test_missing_service_alert_covers_every_service() -> None:
    """The alert needs an `absent(…)` term for each service's HTTP server, and for its process of periodic jobs if it has one."""
    named = set(re.findall(r'absent\(board_source_up\{service="(.+?)", process="(.+?)"', RULES["BoardServiceMissing"]))
    assert named == {(name, "server") for name in SERVICES} | {(name, "jobs") for name in SERVICES if SERVICES[name].jobs}


def test_group_rules_use_only_metrics_that_are_served_and_the_manual_lists_all() -> None:
    served = {metric.name for metric in group_metrics(Poll([], is_complete=True))}
    rules = (ROOT / "deploy/monitoring/group-alerts.yml").read_text()
    assert set(re.findall(r"tinykraft_[a-z_]+", rules)) <= served
    for page in ("monitor.md", "monitor.ko.md"):
        named = set(re.findall(r"`(\w+)`", (ROOT / "docs" / page).read_text("utf-8")))
        assert {*served, *re.findall(r"- alert: (\w+)", rules)} <= named


@pytest.mark.soak
@pytest.mark.parametrize("cases", ["alerts.yaml", "group-alerts.yaml"])
def test_prometheus_fires_the_rules_for_faults_and_for_nothing_else(cases: str) -> None:
    if shutil.which("promtool") is None:
        pytest.skip("Prometheus: the program promtool is not on the PATH")
    run("promtool", "test", "rules", Path(__file__).with_name("testdata") / cases)
