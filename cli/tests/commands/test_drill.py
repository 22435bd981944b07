"""Tests of `board drill` with a fake experiment: its output, its report, and the release of its lock after errors and signals.

`drills.measure`, which the tests replace, runs the experiment. `drill_lock.latest` reads the report of the last run.
"""

import argparse
import asyncio
import os
import signal
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from board_cli.__main__ import build_parser
from board_cli.commands import drill
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import State
from board_cli.drills import drill_lock
from board_cli.drills.drill import Drill, Outcome
from board_cli.errors import CliError
from board_lessons.drills import DRILLS
from board_lessons.steps import LESSONS

Measure = Callable[[str, Drill], Outcome]
# The drill's texts. `why` explains the expected result, `otherwise` another result, and `single` a run with one replica.
ACKS_DRILL = DRILLS["acks"]
SENTENCE = next(lesson.sentence for lesson in LESSONS if lesson.drill == "acks")  # The lesson's statement.


@pytest.fixture
def layout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Layout]:
    """The layout of a board that counts as running. Signal handlers are restored afterwards."""
    layout = Layout(tmp_path)
    monkeypatch.setattr(drill, "require_running", lambda data: (layout, State(1, 8000)))
    before = {number: signal.getsignal(number) for number in drill.ENDING}
    yield layout
    for number, handler in before.items():
        signal.signal(number, handler)


def run(monkeypatch: pytest.MonkeyPatch, measure: Measure, *options: str) -> int:
    monkeypatch.setattr(drill.drills, "measure", measure)
    arguments: argparse.Namespace = build_parser().parse_args(["drill", "acks", *options])
    return drill.run(arguments)


def test_output_explains_the_measured_answer_in_the_chosen_language(
    layout: Layout, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    asked: list[tuple[str, int]] = []

    def measure(name: str, drill: Drill) -> Outcome:
        asked.append((name, drill.replicas))
        return Outcome(1, True, {"taken": 3})

    assert run(monkeypatch, measure, "--language", "en") == 0
    output = capsys.readouterr().out
    assert ACKS_DRILL.background is not None and ACKS_DRILL.details is not None
    assert output.startswith(f"{ACKS_DRILL.background.en}\n\n{ACKS_DRILL.question.en}")
    for text in (
        f"measured: 2. {ACKS_DRILL.answers[1].en}\n  3 accepted",
        f"confirmed: {SENTENCE.en}",
        f"{ACKS_DRILL.why.en}\n\nmore detail: {ACKS_DRILL.details.en}",
    ):
        assert text in output
    assert run(monkeypatch, lambda name, drill: Outcome(None, False), "--language", "ko") == 0
    output = capsys.readouterr().out
    for text in (
        ACKS_DRILL.question.ko,
        "측정한 답: 이 가운데에는 없습니다",  # "Measured answer: none of these"
        "이번에는 확인하지 못했습니다",  # "Not confirmed this time"
        ACKS_DRILL.otherwise.ko,
    ):
        assert text in output
    assert ACKS_DRILL.details.ko not in output
    assert asked == [("acks", 3)]
    latest = drill_lock.latest(layout)
    assert latest is not None
    assert (latest.state, latest.replicas) == ("finished", 3)
    assert latest.outcome == {"answer": None, "holds": False, "facts": {}}


def test_cleanup_is_printed_separately_from_the_results(
    layout: Layout, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(monkeypatch, lambda name, drill: Outcome(1, True, {"lost": 0, "deleted_posts": 7}), "--language", "en") == 0
    output = capsys.readouterr().out
    assert "\n  0 lost\n" in output and output.splitlines()[-1].startswith("practice posts deleted to clean up: 7")


def test_run_with_one_replica_gets_its_own_explanation(
    layout: Layout, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(monkeypatch, lambda name, drill: Outcome(0, False, {"lost": 0}), "--language", "en", "--replicas", "1") == 0
    output = capsys.readouterr().out
    assert ACKS_DRILL.single is not None and output.endswith(f"{ACKS_DRILL.single.en}\n")
    assert "\nwith one replica: 0 lost\nnot confirmed this time: " in output and "measured" not in output
    latest = drill_lock.latest(layout)
    assert latest is not None and latest.replicas == 1


def test_failure_is_recorded_in_the_report_and_releases_the_lock(layout: Layout, monkeypatch: pytest.MonkeyPatch) -> None:
    for problem, message in (
        (CliError("broker 2 did not end"), "broker 2 did not end"),
        (KeyboardInterrupt(), "the drill was interrupted"),
    ):

        def fail(name: str, drill: Drill, problem: BaseException = problem) -> Outcome:
            raise problem

        with pytest.raises(type(problem)):
            run(monkeypatch, fail)
        latest = drill_lock.latest(layout)
        assert latest is not None
        assert (latest.state, latest.problem) == ("failed", message)


def test_sigterm_ends_the_drill_after_its_cleanup(layout: Layout, monkeypatch: pytest.MonkeyPatch) -> None:
    """The signal arrives inside an asyncio task, as it may while the drill polls the cluster."""
    restored: list[str] = []

    async def look() -> None:
        async def ask() -> None:
            os.kill(os.getpid(), signal.SIGTERM)

        await asyncio.wait([asyncio.create_task(ask())])

    def ended(name: str, drill: Drill) -> Outcome:
        try:
            asyncio.run(look())
            raise AssertionError("the drill continued after the signal")
        finally:
            os.kill(os.getpid(), signal.SIGTERM)  # a second one does not disturb the restoring
            restored.append(name)

    with pytest.raises(SystemExit, match="the drill was ended by SIGTERM"):
        run(monkeypatch, ended)
    assert restored == ["acks"]


def test_ctrl_z_ends_the_drill_instead_of_suspending_it(layout: Layout, monkeypatch: pytest.MonkeyPatch) -> None:
    def suspended(name: str, drill: Drill) -> Outcome:
        assert callable(signal.getsignal(signal.SIGTSTP)), "the signal would stop the tests"
        signal.raise_signal(signal.SIGTSTP)
        raise AssertionError("the drill continued after the signal")

    with pytest.raises(SystemExit, match="the drill was ended by SIGTSTP"):
        run(monkeypatch, suspended)


def test_drill_that_needs_three_brokers_is_rejected_on_a_board_with_one(layout: Layout, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(drill, "require_running", lambda data: (Layout(layout.data, brokers=1), State(1, 8000)))
    with pytest.raises(CliError, match="acks needs three brokers, and this board has one"):
        run(monkeypatch, lambda name, drill: Outcome(1, True))


@pytest.mark.parametrize(("lang", "language"), [("ko_KR.UTF-8", "ko"), ("en_US.UTF-8", "en"), ("C", "en"), (None, "en")])
def test_without_a_name_all_drills_are_listed_in_the_shells_language(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], lang: str | None, language: str
) -> None:
    monkeypatch.delenv("LANG", raising=False)
    if lang is not None:
        monkeypatch.setenv("LANG", lang)
    assert drill.run(build_parser().parse_args(["drill"])) == 0
    output = capsys.readouterr().out
    assert all(definition.name in output and definition.title.of(language) in output for definition in DRILLS.values())
