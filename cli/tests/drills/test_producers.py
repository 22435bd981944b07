"""Tests of how the drills (experiments) about producers choose their multiple-choice answer, with fake writers.

A `Writer` produces one record to a practice topic (the "playground"), and returns the seconds until its acknowledgement. None
stands for a failed write.
"""

from pathlib import Path

import pytest
from board_cli.drills import playground, producers, texts
from board_cli.errors import CliError
from tinykraft_cluster.snapshots import OFFSETS_TOPIC

from .fakes import FakeDrill, snapshot


@pytest.mark.parametrize(
    ("with_one", "with_all", "answer"),
    [(None, None, producers.CANNOT_WRITE), (None, 0.1, producers.NEEDS_ALL_ADDRESSES), (0.1, 0.1, producers.CAN_WRITE)],
)
def test_one_address_answer_depends_on_which_writes_succeed(with_one: float | None, with_all: float | None, answer: int) -> None:
    """The arguments are the durations of a write with one bootstrap address, and with all of them."""
    assert producers.reach(with_one, with_all) == answer


@pytest.mark.parametrize(
    ("took", "answer"),
    [
        ({"0": 0.0, "1": 0.1, "all": 0.1}, producers.ALL_AT_ONCE),
        ({"0": 0.0, "1": 0.1, "all": 9.1}, producers.WITHOUT_FOLLOWERS),
        ({"0": 0.0, "1": 9.1, "all": None}, producers.NOBODY_ASKED),
        ({"0": None, "1": None, "all": None}, None),
    ],
)
def test_acks_answer_depends_on_which_settings_respond_quickly(took: dict[str, float | None], answer: int | None) -> None:
    """`took` has the duration of a write for each `acks` setting, while a follower is suspended."""
    assert producers.answered_at_once(took) == answer


@pytest.mark.parametrize(("seconds", "answer"), [(0.1, producers.ALL_AT_ONCE), (8.2, producers.WITHOUT_FOLLOWERS)])
def test_isr_change_is_reported_before_the_acknowledgement_that_waited_for_it(
    seconds: float, answer: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Writer:
        """Only acks=all takes this long."""

        def __init__(self, servers: str, topic: str, partition: int, acks: str) -> None:
            self.seconds = seconds if acks == "all" else 0.0

        def write(self, value: bytes, timeout_seconds: float = 0) -> float:
            return self.seconds

    monkeypatch.setattr(producers, "Writer", Writer)
    monkeypatch.setattr(playground, "ensure", lambda servers, replicas: "playground")
    topics = ("playground", OFFSETS_TOPIC)
    drill = FakeDrill(snapshot(1, topics=topics), snapshot(1, topics=topics), snapshot(1, (1, 3), topics=topics))
    assert producers.acks(drill).answer == answer
    assert {texts.NOT_WAITED.en, "the write with acks=1 was acknowledged after 0.000 s"} < set(drill.reported)
    reported = [line for line in drill.reported if "acks=all was" in line or "ISR" in line]
    waited = ["broker 2 left the ISR (partitions: 2)"] if answer == producers.WITHOUT_FOLLOWERS else []
    assert reported == [*waited, f"the write with acks=all was acknowledged after {seconds:.3f} s"]
    assert not producers.acks(FakeDrill(snapshot(1, topics=topics))).holds, "the follower has never left the ISR"


@pytest.mark.parametrize(
    ("having", "answer"), [((2,), producers.ON_ONE), ((1, 3), producers.ON_TWO), ((1, 2, 3), producers.ON_THREE)]
)
def test_three_copies_counts_the_brokers_whose_segment_has_the_record(
    having: tuple[int, ...], answer: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Writer:
        """Writes into the files of these brokers."""

        def __init__(self, *_: object) -> None:
            return

        def write(self, value: bytes) -> float:
            for broker in (1, 2, 3):
                directory = tmp_path / f"broker-{broker}" / "playground-0"
                directory.mkdir(parents=True)
                (directory / "00.log").write_bytes(b"header" + value if broker in having else b"header")
            return 0.1

    monkeypatch.setattr(producers, "Writer", Writer)
    monkeypatch.setattr(producers, "AT_ONCE_SECONDS", 0.05)
    monkeypatch.setattr(playground, "ensure", lambda servers, replicas: "playground")
    outcome = producers.three_copies(FakeDrill(snapshot(1), data=tmp_path))
    assert (outcome.answer, outcome.holds) == (answer, answer == producers.ON_THREE)
    assert outcome.facts == {"copies": len(having), "brokers": ", ".join(map(str, having))}


def test_record_in_no_segment_raises_an_error() -> None:
    with pytest.raises(CliError, match="no broker has it"):
        producers.copies(0)
