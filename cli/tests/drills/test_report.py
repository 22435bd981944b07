"""Tests of a drill's report file: it can be read while it is written, has a size limit, and is replaced by the next run.

A drill is a failure experiment, and the web page shows its progress from this file of JSON lines. `by` is the user who started
it, and each step is a `Text` in Korean and English.
"""

from pathlib import Path

import pytest
from board_cli.drills import report
from board_cli.drills.report import PROBLEM_CHARACTERS_MAX, Report
from board_lessons.events import Event, Kind, Lane, Role
from board_lessons.text import Text

STEP = Text("{count}개", "{count} posts")


def test_report_is_readable_while_it_is_written_and_replaced_by_the_next_run(tmp_path: Path) -> None:
    path = tmp_path / "run.jsonl"
    assert report.read(path) is None
    report.begin(path, "acks", by="minji", replicas=1)
    own = Report(path)
    own.step(STEP, count=3)
    run = report.read(path)
    assert run is not None
    assert (run.name, run.by, run.replicas, run.state, run.outcome, run.problem) == ("acks", "minji", 1, "running", None, None)
    (step,) = run.steps
    assert (step["ko"], step["en"]) == ("3개", "3 posts")
    with path.open("a") as file:
        file.write('{"seconds": 1')  # a line that is being written
    assert report.read(path) == run
    report.begin(path, "leader-dies", by="", replicas=3)
    later = report.read(path)
    assert later is not None
    assert later.id != run.id
    assert later.steps == []


def test_number_of_steps_and_length_of_the_problem_are_limited(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(report, "STEPS_MAX", 2)
    path = tmp_path / "run.jsonl"
    report.begin(path, "acks", by="", replicas=3)
    own = Report(path)
    for count in range(5):
        own.step(STEP, count=count)
    own.fail("x" * 100_000)
    run = report.read(path)
    assert run is not None
    assert [step["en"] for step in run.steps] == ["0 posts", "1 posts"]
    assert (run.state, run.problem) == ("failed", "x" * PROBLEM_CHARACTERS_MAX)


def test_events_are_added_to_the_latest_step_and_have_a_limit_of_their_own(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(report, "STEPS_MAX", 2)
    monkeypatch.setattr(report, "EVENTS_MAX", 4)
    path = tmp_path / "run.jsonl"
    report.begin(path, "acks", by="", replicas=3)
    own = Report(path)
    for count in range(6):
        own.draw([Event(Lane(Role.BROKER, "2"), Kind.RECORD, Text("글", "post"), count)])
        own.step(STEP, count=count)
    run = report.read(path)
    assert run is not None
    assert [[event["count"] for event in step["events"]] for step in run.steps] == [[0, 1], [2, 3]]
    expected = {"role": "broker", "lane": "2", "kind": "record", "label": {"ko": "글", "en": "post"}}
    assert run.steps[0]["events"][0].items() >= expected.items()


def test_write_error_in_the_report_is_ignored(tmp_path: Path) -> None:
    Report(tmp_path / "no such directory" / "run.jsonl").step(STEP, count=1)


@pytest.mark.parametrize("content", ["", "{\n", "[]\n", '{"id": 1}\n'])
def test_a_damaged_report_counts_as_none(tmp_path: Path, content: str) -> None:
    path = tmp_path / "run.jsonl"
    path.write_text(content)
    assert report.read(path) is None
