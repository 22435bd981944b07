"""Which answer follows from the writes to the playground; each is reached once."""

from pathlib import Path

import pytest
from board_cli.drills import playground, producers
from board_cli.errors import CliError
from tinykraft_cluster.snapshots import OFFSETS_TOPIC

from .fakes import FakeDrill, snapshot


@pytest.mark.parametrize(
    ("with_one", "with_all", "answer"),
    [(None, None, producers.CANNOT_WRITE), (None, 0.1, producers.NEEDS_ALL_ADDRESSES), (0.1, 0.1, producers.CAN_WRITE)],
)
def test_a_client_with_one_address(with_one: float | None, with_all: float | None, answer: int) -> None:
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
def test_who_is_answered_at_once(took: dict[str, float | None], answer: int | None) -> None:
    assert producers.answered_at_once(took) == answer


@pytest.mark.parametrize(("seconds", "answer"), [(0.1, producers.ALL_AT_ONCE), (8.2, producers.WITHOUT_FOLLOWERS)])
def test_what_a_write_waited_for_comes_before_its_answer(seconds: float, answer: int, monkeypatch: pytest.MonkeyPatch) -> None:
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
    assert {"acks=0: does not wait for an answer", "acks=1: answered after 0.000 s"} < set(drill.told)
    told = [one for one in drill.told if "acks=all" in one or "ISR" in one]
    waited = ["broker 2 left the ISR (watched partitions: 2)"] if answer == producers.WITHOUT_FOLLOWERS else []
    assert told == [*waited, f"acks=all: answered after {seconds:.3f} s"]
    assert not producers.acks(FakeDrill(snapshot(1, topics=topics))).holds, "the follower has never left the ISR"


@pytest.mark.parametrize(
    ("having", "answer"), [((2,), producers.ON_ONE), ((1, 3), producers.ON_TWO), ((1, 2, 3), producers.ON_THREE)]
)
def test_copies_are_looked_for_in_the_files(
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


def test_a_record_that_is_nowhere_is_an_error() -> None:
    with pytest.raises(CliError, match="no broker has it"):
        producers.copies(0)
