"""Tests that `./board bench all` continues a stopped run, goes on after a failure, and has a place for every table."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import pytest

from bench import whole_run
from bench.harness.requirements import NotRun
from bench.report import board_table, document
from bench.report.document import Manual
from bench.report.raw_results import RawResults
from bench.report.table import OURS, Outcome, Outcomes

pytestmark = pytest.mark.full


@dataclass
class Machine:
    """Measures every part as 1, or raises the part's error once."""

    errors: dict[str, BaseException] = field(default_factory=dict)
    measured: list[str] = field(default_factory=list)

    def measure(self, parts: Sequence[str]) -> Iterator[tuple[str, Outcomes]]:
        for part in parts:
            if part in self.errors:
                raise self.errors.pop(part)
            self.measured.append(part)
            yield part, {OURS: Outcome([{f"figure {part}": 1}])}


@pytest.fixture
def machine(real_manual: Manual, monkeypatch: pytest.MonkeyPatch) -> Machine:
    """Give the command two tables of fake parts, and copies of the pages."""
    machine, rows = Machine(), partial(board_table.rows_of_parts, bounds={})
    tables = {
        name: whole_run.Table(name.title(), parts, machine.measure, board_table.HEADER, rows)
        for name, parts in (("console", "ab"), ("upkeep", "c"))
    }
    monkeypatch.setattr(whole_run, "tables", lambda **_: tables)
    monkeypatch.setattr(whole_run, "DIRECTORY", real_manual.root / "raw")
    monkeypatch.setattr(whole_run, "version_of", lambda *_, **__: "first")
    monkeypatch.setattr(document, "Manual", lambda: real_manual)
    return machine


def names(manual: Manual, title: str) -> list[str]:
    return [row[0] for row in manual.rows(title)]


def test_interrupted_run_continues_with_the_parts_that_are_missing(machine: Machine, real_manual: Manual) -> None:
    machine.errors["b"] = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        whole_run.main([])
    assert whole_run.main([]) == 0
    assert machine.measured == ["a", "b", "c"]
    assert names(real_manual, "Console") == ["figure a", "figure b"]


@pytest.mark.parametrize(("error", "cell"), [(OSError("no"), "OSError: no **failed**"), (NotRun("no"), "no **not run**")])
def test_failed_part_is_named_and_is_the_only_one_to_run_again(
    machine: Machine, real_manual: Manual, error: Exception, cell: str
) -> None:
    machine.errors["b"] = error
    assert whole_run.main([]) == 1
    assert real_manual.rows("Console")[-1] == ["b", "-", cell]
    assert whole_run.main([]) == 0
    assert machine.measured == ["a", "c", "b"]


def test_table_with_a_skipped_part_keeps_its_old_rows(machine: Machine, real_manual: Manual) -> None:
    whole_run.main(["--skip", "console/b"])
    assert real_manual.rows("Console") == Manual().rows("Console")
    assert names(real_manual, "Upkeep") == ["figure c"]


def test_results_of_an_earlier_commit_count_only_with_since_and_keep_their_run(
    machine: Machine, real_manual: Manual, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(document, "circumstances", lambda: "Monday")
    whole_run.main([])
    monkeypatch.setattr(document, "circumstances", lambda: "Friday")
    monkeypatch.setattr(whole_run, "version_of", lambda *_, **__: "second")
    monkeypatch.setattr(whole_run, "commits_since", lambda *_: ["first"])
    whole_run.main(["--since", "first", "--only", "console/b"])
    assert real_manual.runs("Console") == {"all": "Monday", "`b`": "Friday"}
    whole_run.main([])
    assert machine.measured == ["a", "b", "c", "b", "a", "c"]


def test_line_that_a_crash_has_cut_off_is_ignored(tmp_path: Path) -> None:
    raw = RawResults(tmp_path, ["first"])
    raw.path.write_text('{"part": "one/st')
    raw.add(whole_run.Result("one/start", {OURS: Outcome([{"a": 1}])}, 2, "Monday"))
    assert raw.latest()["one/start"].outcomes == {OURS: Outcome([{"a": 1}])}


def test_real_page_has_a_place_for_every_table_and_no_table_that_is_not_measured(real_manual: Manual) -> None:
    titles = [whole_run.BASELINES, *(listed.title for listed in whole_run.tables().values())]
    for title in titles:
        real_manual.replace_table(title, board_table.HEADER, [], {"all": "Monday"})
    real_manual.replace_pictures(whole_run.PLOTS, {})
    lines = (real_manual.root / document.RESULTS).read_text("utf-8").splitlines()
    assert sum(line.startswith(("|", "Not measured")) for line in lines) == 2 * len(titles)
    assert [line for line in lines if line.startswith("- Run of")] == ["- Run of all rows: Monday"] * len(titles)
