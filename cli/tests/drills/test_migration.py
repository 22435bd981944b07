"""Tests of the drills that migrate the brokers to Apache Kafka and back, with fake restarts: order, rollback and answer.

The stored `ApacheKafka(java, home, broker ids)` says which brokers run Apache Kafka instead of tinykraft. `migration.check` runs
`tinykraft migrate check`, and returns the brokers to move, in order. `silence_seconds` is the longest delay until a user's post
was visible.
"""

import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest
from board_cli.deployment import apache_kafka
from board_cli.deployment.apache_kafka import ApacheKafka
from board_cli.drills import migration
from board_cli.drills.drill import Drill
from board_cli.errors import CliError

from .fakes import FakeDrill, snapshot

ORDER = (3, 1, 2)


@pytest.fixture
def drill(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeDrill:
    """A drill on three brokers with one segment each. A broker counts as migrated as soon as it is restarted."""

    def left(drill: Drill, *options: str) -> list[int]:
        """Replace `migration.check`: return the brokers that still have to move in this direction."""
        kafka = apache_kafka.chosen(drill.layout.data)
        moved = kafka.brokers if kafka is not None else ()
        return [broker for broker in ORDER if (broker in moved) == ("--back" in options)]

    for broker in ORDER:
        directory = tmp_path / f"broker-{broker}" / "article-topic-0"
        directory.mkdir(parents=True)
        (directory / "00.log").write_text("records")
    monkeypatch.setattr(migration, "check", left)
    monkeypatch.setattr(apache_kafka, "installed", lambda: ApacheKafka("java", "/opt/kafka"))
    return FakeDrill(snapshot(1), data=tmp_path)


def moved(drill: Drill) -> tuple[int, ...]:
    """Return the ids of the brokers that are recorded as running Apache Kafka."""
    kafka = apache_kafka.chosen(drill.layout.data)
    return kafka.brokers if kafka is not None else ()


def test_brokers_move_in_the_order_of_the_check_and_come_back(drill: FakeDrill, monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[tuple[int, tuple[int, ...]]] = []
    monkeypatch.setattr(drill, "restart", lambda broker_id, seconds: seen.append((broker_id, moved(drill))))
    # A move takes no time here.
    drill.fake_posting.silence_seconds = 0.0
    outcome = migration.move_to_kafka(drill)
    assert (outcome.answer, outcome.holds) == (migration.SAME_FILES, True)
    assert seen == [(3, (3,)), (1, (1, 3)), (2, (1, 2, 3))]
    with pytest.raises(CliError, match="moved already"):
        migration.move_to_kafka(drill)
    seen.clear()
    assert migration.move_back(drill).holds
    assert seen == [(3, (1, 2)), (1, (2,)), (2, ())]
    with pytest.raises(CliError, match="no broker of this board is Apache Kafka"):
        migration.move_back(drill)


def test_interrupted_migration_resumes_with_the_remaining_brokers(drill: FakeDrill) -> None:
    ApacheKafka("java", "/elsewhere", (3,)).save(drill.layout.data)
    migration.move_to_kafka(drill)
    assert drill.done == ["restart 1", "restart 2"]


@pytest.mark.parametrize(
    ("stopped", "copied", "answer"),
    [(True, False, migration.BOARD_STOPS), (False, True, migration.FILES_ARE_COPIED), (False, False, migration.SAME_FILES)],
)
def test_answer_depends_on_downtime_and_copied_files(stopped: bool, copied: bool, answer: int) -> None:
    assert migration.after_move(stopped=stopped, copied=copied) == answer


@pytest.mark.parametrize(("waits", "answer"), [((12, 1, 1), migration.SAME_FILES), ((1, 1, 9), migration.BOARD_STOPS)])
def test_the_board_has_stopped_if_a_post_waited_longer_than_its_own_move(
    drill: FakeDrill, monkeypatch: pytest.MonkeyPatch, waits: tuple[int, ...], answer: int
) -> None:
    moves = [(0, 30), (31, 51), (52, 60)]  # When each broker's move begins and ends, in seconds.
    times = iter([time for move in moves for time in move])
    monkeypatch.setattr(migration, "time", SimpleNamespace(monotonic=lambda: next(times)))
    monkeypatch.setattr(drill.fake_posting, "longest_wait", lambda *move: waits[moves.index(move)])
    drill.fake_posting.silence_seconds = max(waits)
    assert migration.move_to_kafka(drill).answer == answer


def test_replaced_segment_file_is_detected_as_copied(drill: FakeDrill, monkeypatch: pytest.MonkeyPatch) -> None:
    segment = drill.layout.data / "broker-1" / "article-topic-0" / "00.log"

    def copy(broker_id: int, seconds: float) -> None:
        segment.with_suffix(".new").write_text(segment.read_text())
        segment.with_suffix(".new").replace(segment)

    monkeypatch.setattr(drill, "restart", copy)
    drill.fake_posting.silence_seconds = 0.0
    assert migration.move_to_kafka(drill).answer == migration.FILES_ARE_COPIED


@pytest.mark.parametrize("name", ["article-topic-0/00.log", f"article-topic-1.{'0' * 32}-delete/00.log"])
def test_segment_that_a_broker_deletes_meanwhile_is_not_taken_for_copied(drill, monkeypatch, name):
    broker = drill.layout.data / "broker-1"
    (broker / "article-topic-0/05.log").write_text("newer records")
    (broker / name).parent.mkdir(exist_ok=True)
    (broker / name).write_text("records")
    monkeypatch.setattr(drill, "restart", lambda broker_id, seconds: (broker / name).unlink(missing_ok=True))
    drill.fake_posting.silence_seconds = 0.0
    assert migration.move_to_kafka(drill).answer == migration.SAME_FILES


@pytest.mark.parametrize("problem", [CliError("it does not start"), KeyboardInterrupt()])
def test_failed_restart_rolls_the_brokers_assignment_back(
    drill: FakeDrill, monkeypatch: pytest.MonkeyPatch, problem: BaseException
) -> None:
    def fail(broker_id: int, seconds: float) -> None:
        assert moved(drill) == (3,)
        raise problem

    monkeypatch.setattr(drill, "restart", fail)
    with pytest.raises(type(problem)):
        migration.move_to_kafka(drill)
    assert moved(drill) == ()


def test_check_retries_and_then_reports_what_blocks_the_migration(monkeypatch: pytest.MonkeyPatch) -> None:
    drill = FakeDrill(snapshot(1))
    behind = (1, "fix first: node 2 is not running\n")  # The exit status and the output of the check.
    answers = iter([behind, (0, "cluster x\norder: 1, 3, 2 (…)\n"), (0, "done: every node is tinykraft\n"), behind])
    monkeypatch.setattr(migration, "CHECK_AGAIN_SECONDS", 0.0)

    def run(*_: object, **__: object) -> "subprocess.CompletedProcess[str]":
        status, out = next(answers)
        return subprocess.CompletedProcess([], status, out, "")

    monkeypatch.setattr(subprocess, "run", run)
    assert migration.check(drill) == [1, 3, 2]
    assert migration.check(drill, "--back") == []
    monkeypatch.setattr(migration, "CHECK_SECONDS", -1.0)
    with pytest.raises(CliError, match="node 2 is not running"):
        migration.check(drill)
