"""Tests of how the drills (failure experiments) about consumers choose their multiple-choice answer from measurements.

`popular` is the service whose consumer the drills stop or kill. `FakeDrill` touches no broker, and its `view` answers queries
about the cluster.
"""

import json
from contextlib import nullcontext
from pathlib import Path

import pytest
from board_cli.drills import consumers, members
from board_cli.drills.process_log import ProcessLog

from .fakes import FakeDrill, record, snapshot

# The seconds until each of five posts became visible. In such lists, None is a post that never did.
FAST = [0.1, 0.2, 0.1, 0.3, 0.1]


@pytest.mark.parametrize(
    ("refused", "read", "answer"), [(1, 4, consumers.REFUSED), (0, 3, consumers.NEVER_READ), (0, 4, consumers.READ_LATER)]
)
def test_stopped_consumer_answer_depends_on_refused_and_read_posts(refused: int, read: int, answer: int) -> None:
    assert consumers.after_stop(taken=4, refused=refused, read=read) == answer


@pytest.mark.parametrize(
    ("began", "answer"),
    [
        (0, consumers.BEGINNING),
        (39, None),
        (40, consumers.WHERE_IT_WAS),
        # It had read another record, and was killed before the commit.
        (41, consumers.WHERE_IT_WAS),
        (43, consumers.END),
    ],
)
def test_killed_consumer_answer_depends_on_the_offset_where_it_resumes(began: int, answer: int | None) -> None:
    """`began` is the offset where it resumes, and `missed` the first offset that was written during the outage."""
    assert consumers.after_kill(committed=40, missed=42, began=began) == answer


@pytest.fixture
def drill(monkeypatch: pytest.MonkeyPatch) -> FakeDrill:
    """A drill whose users and processes are stubs."""
    drill = FakeDrill(snapshot(1))
    for name in ("people", "tail_from", "held", "log_of"):
        monkeypatch.setattr(drill, name, lambda *_: nullcontext())
    return drill


@pytest.mark.parametrize(("began", "newcomer", "holds"), [(40, 40, True), (40, 0, False), (40, 41, False), (0, 40, False)])
def test_popular_is_killed_holds_only_if_the_group_kept_every_offset(
    drill: FakeDrill, began: int, newcomer: int, holds: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In two partitions, the consumer has read offset 39 and missed 40. The first partition always resumes correctly.

    In the second, the restarted consumer resumes at `began`, and a new member of the group at `newcomer`.
    """
    first, second = places = [("article-topic", 0), ("article-topic", 1)]
    offsets = iter([39, 40])
    monkeypatch.setattr(drill.view, "ends", lambda topic: dict.fromkeys(places, 41))
    monkeypatch.setattr(drill.view, "committed", lambda group, place: 40)
    monkeypatch.setattr(consumers, "_post_into", lambda *_: dict.fromkeys(places, record("a", next(offsets))))
    monkeypatch.setattr(consumers, "_wait_until_read", lambda drill, records: len(records))
    monkeypatch.setattr(consumers, "_where_a_newcomer_begins", lambda *_: {first: 40, second: newcomer})
    monkeypatch.setattr(consumers, "_wait_for_offsets", lambda *_: {first: 40, second: began})
    assert consumers.popular_is_killed(drill).holds == holds


@pytest.mark.parametrize(("lag", "holds"), [(5, True), (0, False)])
def test_one_group_stops_holds_only_if_the_stopped_group_has_lag(
    drill: FakeDrill, lag: int, holds: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(drill.view, "known_lag", lambda group: lag)
    monkeypatch.setattr(consumers, "_seconds_until_shown", lambda people: FAST)
    assert consumers.one_group_stops(drill).holds == holds


@pytest.mark.parametrize(
    ("meanwhile", "answer"),
    [
        ([0.1, None, 0.1, 0.1, 0.1], consumers.STOPS_TOO),
        ([4.0, 5.0, 4.0, 0.1, 4.0], consumers.GETS_SLOWER),
        # One slow post is chance.
        ([0.1, 0.1, 9.0, 0.1, 0.2], consumers.CONTINUES),
    ],
)
def test_other_groups_answer_depends_on_its_median_delay(meanwhile: list[float | None], answer: int) -> None:
    assert consumers.effect(FAST, meanwhile) == answer


@pytest.mark.parametrize(
    ("shares", "refused", "answer"),
    [([1, 1, 1, 1], False, members.HELPS), ([1, 1, 0, 1], False, members.IDLES), ([1, 1, 1], True, members.REFUSED)],
)
def test_fourth_consumer_answer_depends_on_the_assignment(shares: list[int], refused: bool, answer: int) -> None:
    """`shares` has the number of partitions of each consumer; the topic has three."""
    assert members.use_of_last(shares, refused=refused) == answer


def test_compare_counts_duplicate_and_unread_records() -> None:
    assert members.compare({b"a", b"b", b"c"}, [[b"a", b"b"], [b"b"], []]) == (1, 1)


def test_longest_pause_counts_only_gaps_that_end_after_the_join() -> None:
    read_at = [0.0, 5.0, 5.5, 7.5, 7.75]
    assert [members.longest_pause(read_at, began) for began in (6.0, 7.6, 8.0)] == [2.0, 0.25, 0.0]


def test_process_log_gives_the_first_assigned_offsets_in_new_lines(tmp_path: Path) -> None:
    path = tmp_path / "popular-worker.log"

    def write(*lines: str) -> None:
        with path.open("a") as log:
            log.writelines(f"{line}\n" for line in lines)

    def message(text: str) -> str:
        return json.dumps({"level": "INFO", "message": text})

    write(message("assigned article-topic-0 from 3"))
    log = ProcessLog(path)
    write("Traceback (most recent call last):", message("assigned nothing"), message("GET /v1/popular answered 200"))
    assert log.first_offsets() == {}
    write(message("assigned article-topic-0 from 7, comment-topic-2 from 0"), message("assigned article-topic-0 from 9"))
    assert log.first_offsets() == {("article-topic", 0): 7, ("comment-topic", 2): 0}
