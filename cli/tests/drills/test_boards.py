"""Tests of which drills (failure experiments) a board can run, depending on its brokers, and of the error messages.

`boards.check(layout, drill name, replicas)` raises if the drill cannot run, and `boards.offered` lists those that can. A drill
has a text `single` if it can also run with one replica.
"""

import shlex
from dataclasses import replace
from pathlib import Path

import pytest
from board_cli.__main__ import build_parser
from board_cli.deployment import broker_count
from board_cli.deployment.containers import DrillLayout
from board_cli.deployment.layout import Layout
from board_cli.drills import boards
from board_cli.errors import CliError
from board_cli.running.startup.preconditions import check_data_directory
from board_lessons.drills import DRILLS


@pytest.mark.parametrize("layout", [Layout(Path("/data"), brokers=1), Layout(Path("/data"), external_broker="kafka:9092")])
def test_drills_that_break_no_broker_run_on_any_board(layout: Layout) -> None:
    for name in boards.ON_ANY_BOARD:
        boards.check(layout, name, 3)
    assert set(boards.offered(layout)) == boards.ON_ANY_BOARD


def test_drills_that_break_brokers_need_three_own_brokers() -> None:
    boards.check(Layout(Path("/data")), "leader-dies", 3)
    with pytest.raises(
        CliError, match="leader-dies needs three brokers, and those of this board are not its own; on every board run"
    ):
        boards.check(Layout(Path("/data"), external_broker="kafka:9092"), "leader-dies", 3)
    with pytest.raises(CliError, match="leader-dies needs three brokers, and this board has one"):
        boards.check(Layout(Path("/data"), brokers=1), "leader-dies", 3)


def test_one_replica_is_accepted_only_by_drills_that_support_it() -> None:
    for drill in DRILLS.values():
        if drill.single is not None:
            boards.check(Layout(Path("/data")), drill.name, 1)
    with pytest.raises(CliError, match="one-post runs with 3 replicas only; with 1 run "):
        boards.check(Layout(Path("/data")), "one-post", 1)


def test_error_suggests_commands_for_a_second_board_without_conflicts(tmp_path: Path) -> None:
    first = Layout(tmp_path / "data", brokers=1)
    with pytest.raises(CliError) as refusal:
        boards.check(first, "acks", 3)
    # After its first line, the message has three commands: start a second board, run the drill there, and stop it.
    lines = str(refusal.value).splitlines()[1:]
    up, drill, down = (build_parser().parse_args(shlex.split(line.partition("./board")[2])) for line in lines)
    assert up.data == drill.data == down.data and drill.name == "acks"
    second = Layout(tmp_path / up.data, up.port_base)
    second = replace(second, brokers=broker_count.choose(second, up.brokers, print))
    assert "acks" in boards.offered(second) and not second.ports().keys() & first.ports().keys()
    check_data_directory(second)
    check_data_directory(first)


def under_compose(data: Path, offered: list[str] | None) -> DrillLayout:
    layout = DrillLayout(data, external_broker="broker-1:19092")
    if offered is not None:
        layout.paths.drill_directory.mkdir()
        layout.offered_file.write_text(" ".join(offered))
    return layout


def test_under_compose_only_the_migrations_need_another_board(tmp_path: Path) -> None:
    layout = under_compose(tmp_path, boards.under_compose(has_own_brokers=True))
    assert DRILLS.keys() - set(boards.offered(layout)) == {"move-to-kafka", "move-back"}
    with pytest.raises(CliError, match=r"\./board drill move-back --data"):
        boards.check(layout, "move-back", 3)


def test_under_compose_with_other_brokers_a_fault_is_given_as_a_command(tmp_path: Path) -> None:
    layout = under_compose(tmp_path, boards.under_compose(has_own_brokers=False))
    boards.check(layout, "three-copies", 3)
    with pytest.raises(CliError, match="docker compose kill broker-"):
        boards.check(layout, "leader-dies", 3)


def test_under_compose_no_drill_runs_where_they_are_off(tmp_path: Path) -> None:
    with pytest.raises(CliError, match="drills are off on this board"):
        boards.check(under_compose(tmp_path, None), "one-post", 3)
