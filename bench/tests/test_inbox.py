"""Tests `./board bench inbox` with a few events on our broker, and that it notices a missing or a repeated event."""

import pytest

from bench.inbox import gaps, worker
from bench.report import document
from bench.report.document import Manual

pytestmark = pytest.mark.full


def test_worker_catches_up_on_each_topic_in_both_modes() -> None:
    rounds = gaps.measure(gaps.arguments(["--ours-only", "--rounds", "1", "--events", "60"]))
    figures = {name: value for found in rounds for name, value in found.items()}
    assert {name for name in gaps.BOUNDS if not name.startswith("Apache Kafka")} <= figures.keys()
    assert min(figures.values()) > 0


@pytest.mark.parametrize(
    ("handled", "problem"),
    [
        ([2, 0, 1], None),
        ([0, 2], "of 3 events, 1 are missing and 0 repeated"),
        ([0, 1, 2, 1], "of 3 events, 0 are missing and 1 repeated"),
        ([0, 1, 1], "of 3 events, 1 are missing and 1 repeated"),
    ],
)
def test_each_event_must_be_handled_once(handled: list[int], problem: str | None) -> None:
    assert worker.miscount(handled, 3) == problem


def test_slow_topic_misses_its_goal_in_the_results(real_manual: Manual, monkeypatch: pytest.MonkeyPatch) -> None:
    figures = gaps.figures_of("ours, in batches", {"plain": 1, "transactional": 2, "compacted": 1}, 1001)
    monkeypatch.setattr(gaps, "measure", lambda _: [figures])
    monkeypatch.setattr(document, "Manual", lambda: real_manual)
    assert gaps.main([]) == 1
    rows = {name: cells for name, *cells in real_manual.rows(gaps.TITLE)}
    assert rows["ours, in batches: transactional, events per s"] == ["500", ""]
    assert rows["ours, in batches: transactional, x plain"] == ["0.50", "≥0.8 **missed**"]
    assert rows["ours, in batches: compacted, x plain"][1] == "≥0.8"
