"""Which answer follows from where a consumer continues; each is reached once."""

import json
from contextlib import nullcontext
from pathlib import Path

import pytest
from board_cli.drills import consumers, members
from board_cli.drills.process_log import ProcessLog

from .fakes import FakeDrill, record, snapshot

FAST = [0.1, 0.2, 0.1, 0.3, 0.1]


@pytest.mark.parametrize(
    ("refused", "read", "answer"), [(1, 4, consumers.REFUSED), (0, 3, consumers.NEVER_READ), (0, 4, consumers.READ_LATER)]
)
def test_posts_while_popular_is_stopped(refused: int, read: int, answer: int) -> None:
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
def test_where_a_killed_consumer_continues(began: int, answer: int | None) -> None:
    assert consumers.after_kill(committed=40, missed=42, began=began) == answer


@pytest.fixture
def drill(monkeypatch: pytest.MonkeyPatch) -> FakeDrill:
    """Without people and processes."""
    drill = FakeDrill(snapshot(1))
    for name in ("people", "tail_from", "held", "log_of"):
        monkeypatch.setattr(drill, name, lambda *_: nullcontext())
    return drill


@pytest.mark.parametrize(("began", "newcomer", "holds"), [(40, 40, True), (40, 0, False), (40, 41, False), (0, 40, False)])
def test_the_group_itself_must_have_kept_the_offset_of_every_partition(
    drill: FakeDrill, began: int, newcomer: int, holds: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """popular has read offset 39 of two partitions, and missed 40. In the first of them all is well."""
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
def test_what_one_group_has_read_must_wait_for_the_other(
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
def test_the_effect_on_another_group(meanwhile: list[float | None], answer: int) -> None:
    assert consumers.effect(FAST, meanwhile) == answer


@pytest.mark.parametrize(
    ("shares", "refused", "answer"),
    [([1, 1, 1, 1], False, members.HELPS), ([1, 1, 0, 1], False, members.IDLES), ([1, 1, 1], True, members.REFUSED)],
)
def test_the_use_of_a_fourth_consumer(shares: list[int], refused: bool, answer: int) -> None:
    assert members.use_of_last(shares, refused=refused) == answer


def test_what_two_consumers_have_read_and_what_none_has() -> None:
    assert members.compare({b"a", b"b", b"c"}, [[b"a", b"b"], [b"b"], []]) == (1, 1)


def test_a_pause_counts_when_it_ends_after_the_join() -> None:
    read_at = [0.0, 5.0, 5.5, 7.5, 7.75]
    assert [members.longest_pause(read_at, began) for began in (6.0, 7.6, 8.0)] == [2.0, 0.25, 0.0]


def test_a_log_says_where_a_consumer_began_since_then(tmp_path: Path) -> None:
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
