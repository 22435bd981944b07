"""Checks docs/metrics.md and the Grafana dashboard against the metrics that a simulated broker really serves.

`Machines` is a simulated cluster of three brokers, and a `Monitor` renders one broker's Prometheus page. `ScrapedMetrics` parses
that page into a dict from `name{label=value,…}` to the value; its `families` maps each metric to its type.
"""

import json
import re
from pathlib import Path

import pytest
from tinykraft.node.monitor import Monitor

from ..scraped_metrics import ScrapedMetrics
from .machines import Machines

DOCS = Path(__file__).resolve().parents[3] / "docs"
NAME = re.compile(r"\b(?:kafka|tinykraft|process)_\w+")  # Matches a metric name.


@pytest.fixture(scope="module")
def served() -> ScrapedMetrics:
    """The metrics of a partition's leader after one write."""
    machines = Machines()
    machines.start()
    machines.create()
    machines.produce()
    leader = machines[machines.partition().leader]
    return ScrapedMetrics(Monitor(leader.broker, (leader.host, 9404)).listener.text())


def names(served: ScrapedMetrics) -> set[str]:
    return {sample.partition("{")[0] for sample in served}


def test_docs_list_exactly_the_served_metrics(served: ScrapedMetrics) -> None:
    documented = set(NAME.findall((DOCS / "metrics.md").read_text()))
    summaries = {name for name, kind in served.families.items() if kind == "summary"}
    # The docs list a summary once, without its `_sum` and `_count` series.
    parts = {f"{name}{part}" for name in summaries for part in ("_sum", "_count")}
    assert documented == names(served) - parts


def test_dashboard_queries_only_served_metrics(served: ScrapedMetrics) -> None:
    dashboard = json.loads((DOCS / "grafana-brokers.json").read_text())
    asked = [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]]
    asked += [variable["query"]["query"] for variable in dashboard["templating"]["list"] if variable["type"] == "query"]
    assert all(NAME.search(query) for query in asked)
    assert {name for query in asked for name in NAME.findall(query)} <= names(served)
    # Every label="value" filter in a query must match a served sample.
    for label, value in {found for query in asked for found in re.findall(r'(\w+)="([^"]+)"', query)}:
        assert any(f"{label}={value}" in sample for sample in served), f"no sample has {label}={value}"
