"""Tests that running a drill (failure experiment) waits for a healthy cluster before and after, and reports failures.

`run.measure` runs the drill's function from `SCRIPTS`, and returns its `Outcome(index of the answer, whether the lesson's
statement holds)`.
"""

import pytest
from board_cli.drills import run
from board_cli.drills.drill import Drill, Outcome
from board_cli.errors import CliError
from board_cli.running.clients.api import NoResponse, Refused
from confluent_kafka import KafkaError, KafkaException

from .fakes import FakeDrill, snapshot

BROKEN = snapshot(1, (1, 2))  # Broker 3 is not in the ISR.


@pytest.fixture(autouse=True)
def script(monkeypatch: pytest.MonkeyPatch) -> None:
    """Replace the drill `acks` by one that checks that the cluster is healthy, and reports one step."""

    def break_it(drill: Drill) -> Outcome:
        assert drill.view.snapshot() == snapshot(1)
        drill.report(run.texts.RATE, rate=1.0)  # Any message would do.
        return Outcome(1, True)

    monkeypatch.setitem(run.SCRIPTS, "acks", break_it)
    monkeypatch.setattr("board_cli.drills.view.BUILT_IN_GROUPS", ("read-view",))


def test_cluster_is_in_sync_before_and_after_the_drill() -> None:
    # Two snapshots for the wait before the drill, one for the drill itself, and two for the wait afterwards.
    drill = FakeDrill(BROKEN, snapshot(1), snapshot(1), BROKEN, snapshot(1))
    assert run.measure("acks", drill) == Outcome(1, True)
    assert drill.done == ["delete the posts"]
    assert drill.reported == [
        "broker 3 is back in the ISR (partitions: 2)",
        run.texts.RATE.of("en", rate=1.0),
        "broker 3 left the ISR (partitions: 2)",
        "broker 3 is back in the ISR (partitions: 2)",
        run.texts.BACK.en,
    ]


def test_drill_without_posts_does_not_wait_for_the_boards_groups(monkeypatch: pytest.MonkeyPatch) -> None:
    drill = FakeDrill(snapshot(1))
    drill.writes_posts = False
    monkeypatch.setattr(drill.view, "watch_lag", lambda seconds: pytest.fail("it has waited"))
    run.measure("acks", drill)
    assert drill.reported[-1] == "every replica is in sync"


def test_cluster_that_does_not_recover_raises_an_error() -> None:
    with pytest.raises(CliError, match="it is not so that every replica is in the ISR"):
        run.measure("acks", FakeDrill(snapshot(1), snapshot(1), BROKEN))


@pytest.mark.parametrize(
    ("error", "message"),
    [
        (KafkaException(KafkaError(KafkaError._TIMED_OUT)), "the brokers do not answer: Local: Timed out"),
        (Refused(503, "POST /v1/articles"), "it could not be measured: 503 POST /v1/articles"),
        (NoResponse("POST /v1/articles"), "it could not be measured: POST /v1/articles"),
    ],
)
def test_kafka_and_http_errors_become_cli_errors(error: Exception, message: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(drill: Drill) -> Outcome:
        raise error

    monkeypatch.setitem(run.SCRIPTS, "acks", fail)
    with pytest.raises(CliError, match=message):
        run.measure("acks", FakeDrill(snapshot(1)))


@pytest.mark.parametrize(("left", "fact"), [(783, 783), (None, "UNKNOWN")])
def test_posts_that_remain_are_counted_in_the_outcome(left: int | None, fact: int | str) -> None:
    drill = FakeDrill(snapshot(1))
    drill.posts_left = left
    assert run.measure("acks", drill).facts == {"remaining_posts": fact}


@pytest.mark.parametrize("error", [CliError("broker 2 did not end"), KeyboardInterrupt(), SystemExit("SIGTERM")])
@pytest.mark.parametrize("has_posted", [True, False])
def test_drill_that_ends_early_says_how_to_delete_its_posts(
    error: BaseException, has_posted: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(drill: Drill) -> Outcome:
        raise error

    monkeypatch.setitem(run.SCRIPTS, "acks", fail)
    monkeypatch.setattr(run, "PROGRAM", "docker compose run --rm board")
    drill = FakeDrill(snapshot(1))
    drill.posts_left = None if has_posted else 0
    with pytest.raises(type(error)):
        run.measure("acks", drill)
    advice = "practice posts may remain at /b/drills; to delete them, run docker compose run --rm board drill one-post"
    assert drill.reported == [advice] * has_posted
