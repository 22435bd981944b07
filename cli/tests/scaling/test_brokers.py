"""Tests of `board brokers add` and `remove`: the choice of ids, and rejected requests. tests/e2e runs the real steps.

`Membership(initial count, broker ids, controller ids)` is a board's stored list of brokers, in which `removing` names an
unfinished removal. A drill is a failure experiment, and `ApacheKafka` records brokers that were migrated to Apache Kafka.
"""

from pathlib import Path

import pytest
from board_cli.__main__ import build_parser, main
from board_cli.commands import brokers as command
from board_cli.deployment import containers
from board_cli.deployment.apache_kafka import ApacheKafka
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKER_IDS, Membership
from board_cli.deployment.state import State
from board_cli.drills import drill_lock
from board_cli.errors import CliError
from board_cli.scaling import brokers

THREE, FIVE = (1, 2, 3), (1, 2, 3, 4, 5)


@pytest.fixture(autouse=True)
def busy_ports(monkeypatch: pytest.MonkeyPatch) -> set[int]:
    """The ports that count as in use. A test may add some."""
    busy: set[int] = set()
    monkeypatch.setattr(brokers, "port_problem", lambda port: "in use" * (port in busy))
    return busy


def refusal(monkeypatch: pytest.MonkeyPatch, layout: Layout, words: str) -> str:
    """Run `board brokers WORDS`, check that it fails without changing the brokers, and return its message."""
    monkeypatch.setattr(command, "require_running", lambda data: (layout, State(1, layout.port_base, phase="ready")))
    monkeypatch.setattr(command.signal, "signal", lambda number, handler: None)
    before = layout.membership
    with pytest.raises(CliError) as raised:
        command.run(build_parser().parse_args(["brokers", *words.split()]))
    assert layout.membership == before
    return str(raised.value)


@pytest.mark.parametrize(("ids", "expected"), [(THREE, 4), ((2, 3, 4), 5), ((1, 8, 9), 2)])
def test_new_broker_gets_the_next_id_and_wraps_around(tmp_path: Path, ids: tuple[int, ...], expected: int) -> None:
    Membership(3, ids, ids).save(tmp_path)
    assert brokers.free_id(Layout(tmp_path)) == expected


def test_an_id_whose_port_or_directory_is_taken_is_skipped(tmp_path: Path, busy_ports: set[int]) -> None:
    busy_ports.add(Layout(tmp_path).port_numbers.metrics_port(4))
    (tmp_path / "broker-5").mkdir()
    assert brokers.free_id(Layout(tmp_path)) == 6


@pytest.mark.parametrize(
    ("membership", "words", "expected"),
    [
        (Membership.initial(1), "remove 1", "it is the only one"),
        (Membership.initial(3), "remove 2", "three replicas do not fit on two brokers"),
        (Membership.initial(3), "remove 7", "has no broker 7; it has 1, 2, 3"),
        (Membership(3, FIVE, THREE, removing=5), "remove 4", "brokers remove 5 resumes it"),
        (Membership(3, FIVE, THREE, removing=5), "add", "brokers remove 5 resumes it"),
        (Membership(3, tuple(BROKER_IDS), THREE), "add", "at most 9"),
        (Membership(1, (1, 2), (1,)), "add --empty", "the third broker cannot stay empty"),
    ],
)
def test_impossible_change_is_rejected_with_its_reason(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, membership: Membership, words: str, expected: str
) -> None:
    membership.save(tmp_path)
    assert expected in refusal(monkeypatch, Layout(tmp_path, brokers=membership.initial_count), words)


@pytest.mark.parametrize("words", ["add", "remove 1"])
def test_change_is_rejected_with_external_or_migrated_brokers_a_drill_or_compose(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys, words: str
) -> None:
    layout = Layout(tmp_path)
    assert "not the board's own" in refusal(monkeypatch, Layout(tmp_path, external_broker="kafka.invalid:9092"), words)
    drill = drill_lock.take(layout, "acks")
    assert "the drill acks" in refusal(monkeypatch, layout, words)
    drill.lock.release()
    ApacheKafka("java", "home", (1,)).save(tmp_path)
    assert "drill move-back" in refusal(monkeypatch, layout, words)
    monkeypatch.setenv(containers.MARK, "1")
    assert main(["brokers", *words.split()]) == 1
    assert "docker-compose.yml fixes the three brokers" in capsys.readouterr().err


@pytest.mark.parametrize("words", ["--data here remove 4", "remove 4 --data here"])
def test_the_data_directory_may_stand_on_either_side_of_the_action(words: str) -> None:
    assert build_parser().parse_args(["brokers", *words.split()]).data == Path("here")
