"""docs/metrics.md and the dashboard beside it name what brokers serve, and the page leaves nothing out."""

import json
import re
from pathlib import Path

import pytest
from tinykraft.node.monitor import Monitor

from ..scraped_metrics import ScrapedMetrics
from .machines import Machines

DOCS = Path(__file__).resolve().parents[3] / "docs"
NAME = re.compile(r"\b(?:kafka|tinykraft|process)_\w+")


@pytest.fixture(scope="module")
def served() -> ScrapedMetrics:
    machines = Machines()
    machines.start()
    machines.create()
    machines.produce()
    leader = machines[machines.partition().leader]
    return ScrapedMetrics(Monitor(leader.broker, (leader.host, 9404)).listener.text())


def names(served: ScrapedMetrics) -> set[str]:
    return {sample.partition("{")[0] for sample in served}


def test_the_page_names_what_is_served(served: ScrapedMetrics) -> None:
    documented = set(NAME.findall((DOCS / "metrics.md").read_text()))
    summaries = {name for name, kind in served.families.items() if kind == "summary"}
    parts = {f"{name}{part}" for name in summaries for part in ("_sum", "_count")}
    assert documented == names(served) - parts


def test_the_dashboard_asks_for_what_is_served(served: ScrapedMetrics) -> None:
    dashboard = json.loads((DOCS / "grafana-brokers.json").read_text())
    asked = [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]]
    asked += [one["query"]["query"] for one in dashboard["templating"]["list"] if one["type"] == "query"]
    assert all(NAME.search(one) for one in asked)
    assert {name for one in asked for name in NAME.findall(one)} <= names(served)
    for label, value in {found for one in asked for found in re.findall(r'(\w+)="([^"]+)"', one)}:
        assert any(f"{label}={value}" in sample for sample in served), f"no sample has {label}={value}"
