"""Which drills a board refuses, and why."""

import shlex
from pathlib import Path

import pytest
from board_cli.__main__ import build_parser
from board_cli.deployment.layout import Layout
from board_cli.drills import boards
from board_cli.errors import CliError
from board_cli.startup.preconditions import check_data_directory
from board_lessons.drills import DRILLS


@pytest.mark.parametrize("layout", [Layout(Path("/data"), brokers=1), Layout(Path("/data"), external_broker="kafka:9092")])
def test_lessons_that_only_write_and_read_run_everywhere(layout: Layout) -> None:
    for name in boards.ON_ANY_BOARD:
        boards.check(layout, name, 3)
    assert set(boards.offered(layout)) == boards.ON_ANY_BOARD


def test_what_breaks_brokers_needs_three_of_the_boards_own() -> None:
    boards.check(Layout(Path("/data")), "leader-dies", 3)
    with pytest.raises(
        CliError, match="leader-dies needs three brokers, and those of this board are not its own; on every board run"
    ):
        boards.check(Layout(Path("/data"), external_broker="kafka:9092"), "leader-dies", 3)
    with pytest.raises(CliError, match="leader-dies needs three brokers, and this board has one"):
        boards.check(Layout(Path("/data"), brokers=1), "leader-dies", 3)


def test_one_replica_is_for_drills_whose_answer_it_changes() -> None:
    for drill in DRILLS.values():
        if drill.single is not None:
            boards.check(Layout(Path("/data")), drill.name, 1)
    with pytest.raises(CliError, match="one-post runs with 3 replicas only; with 1 run "):
        boards.check(Layout(Path("/data")), "one-post", 1)


def test_a_refusal_names_commands_for_a_second_board_that_disturbs_no_first_one(tmp_path: Path) -> None:
    first = Layout(tmp_path / "data", brokers=1)
    with pytest.raises(CliError) as refusal:
        boards.check(first, "acks", 3)
    lines = str(refusal.value).splitlines()[1:]
    up, drill, down = (build_parser().parse_args(shlex.split(line.partition("./board")[2])) for line in lines)
    assert up.data == drill.data == down.data and drill.name == "acks"
    second = Layout(tmp_path / up.data, up.port_base, brokers=up.brokers)
    assert "acks" in boards.offered(second) and not second.ports().keys() & first.ports().keys()
    check_data_directory(second)
    check_data_directory(first)
