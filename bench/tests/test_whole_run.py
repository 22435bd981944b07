"""Tests that `./board bench all` continues a stopped run, goes on after a failure, and measures only what is published."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import pytest

from bench import whole_run
from bench.harness.requirements import NotRun
from bench.report import board_table, document, published
from bench.report.document import Manual
from bench.report.raw_results import RawResults
from bench.report.table import OURS, Outcome, Outcomes

pytestmark = pytest.mark.full
# The row that each fake part measures. Part `d` is not published.
ROWS = {
    "a": "without a board: first page, s",
    "b": "without a board: memory, MB",
    "c": "CPU of the idle board, % of a core",
    "d": "figure d",
}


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
            yield part, {OURS: Outcome([{ROWS[part]: 1}])}


@pytest.fixture
def machine(real_manual: Manual, monkeypatch: pytest.MonkeyPatch) -> Machine:
    """Give the command two tables of fake parts, and copies of the pages."""
    machine, rows = Machine(), partial(board_table.rows_of_parts, bounds={})
    tables = {
        name: whole_run.Table(name.title(), parts, machine.measure, board_table.HEADER, rows)
        for name, parts in (("console", "abd"), ("pages", "c"))
    }
    monkeypatch.setattr(published, "PARTS", {"Console": ("a", "b"), "Pages": ("c",)})
    monkeypatch.setattr(whole_run, "tables", lambda **_: tables)
    monkeypatch.setattr(whole_run, "DIRECTORY", real_manual.root / "raw")
    monkeypatch.setattr(whole_run, "version_of", lambda *_, **__: "first")
    monkeypatch.setattr(document, "Manual", lambda: real_manual)
    return machine


def written(manual: Manual) -> list[str]:
    """Return the fake parts whose figure is on the page."""
    values = {row[0]: row[1] for row in manual.rows("Console") + manual.rows("Pages")}
    return [part for part, name in ROWS.items() if values.get(name) == "1"]


def test_interrupted_run_continues_with_the_parts_that_are_missing(machine: Machine, real_manual: Manual) -> None:
    machine.errors["b"] = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        whole_run.main([])
    assert written(real_manual) == ["a"]
    assert whole_run.main([]) == 0
    assert machine.measured == ["a", "b", "c"]
    assert written(real_manual) == ["a", "b", "c"]


@pytest.mark.parametrize(("error", "state"), [(OSError("no"), "FAILED  OSError: no"), (NotRun("no"), "not run  no")])
def test_failed_part_is_named_and_is_the_only_one_to_run_again(
    machine: Machine, real_manual: Manual, error: Exception, state: str, capsys: pytest.CaptureFixture[str]
) -> None:
    machine.errors["b"] = error
    assert whole_run.main([]) == 1
    assert state in capsys.readouterr().out
    assert written(real_manual) == ["a", "c"]
    assert whole_run.main([]) == 0
    assert machine.measured == ["a", "c", "b"]


def test_skipped_part_keeps_its_old_row_and_run(machine: Machine, real_manual: Manual) -> None:
    whole_run.main(["--skip", "console/b"])
    assert written(real_manual) == ["a", "c"]
    assert real_manual.rows("Console")[1:] == Manual().rows("Console")[1:]
    assert real_manual.runs("Console")["`b`"] == Manual().runs("Console")["all"]


def test_parts_that_are_measured_one_by_one_end_with_one_run(
    machine: Machine, real_manual: Manual, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(document, "circumstances", lambda: "Monday")
    whole_run.main(["--only", "console/a"])
    whole_run.main(["--only", "console/b"])
    assert real_manual.runs("Console") == {"all": "Monday"}


def test_name_of_a_table_selects_its_published_parts(machine: Machine) -> None:
    whole_run.main(["--only", "console"])
    assert machine.measured == ["a", "b"]


def test_unpublished_part_is_only_printed(machine: Machine, real_manual: Manual, capsys: pytest.CaptureFixture[str]) -> None:
    assert whole_run.main(["--only", "console/d"]) == 0
    assert "figure d" in capsys.readouterr().out
    assert (real_manual.root / document.RESULTS).read_bytes() == (document.ROOT / document.RESULTS).read_bytes()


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


def test_real_page_has_exactly_the_published_tables_and_their_parts_exist() -> None:
    lines = (document.ROOT / document.RESULTS).read_text("utf-8").splitlines()
    assert [line.removeprefix("## ") for line in lines if line.startswith("## ")] == ["Missed goals", *published.PARTS]
    existing = {listed.title: listed.parts for listed in whole_run.tables().values()}
    for title, parts in published.PARTS.items():
        assert set(parts) <= set(existing[title]), title
