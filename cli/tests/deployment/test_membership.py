"""Tests that a board's processes, ports and settings follow the stored list of its brokers (`Membership`).

`Membership(initial count, broker ids, controller ids, quorum port base)` changes with `board brokers
add` and `remove`; `adding` and `removing` name an unfinished change. With a port base, the metadata quorum is dynamic (KIP-853)
and has stored its voters' addresses on those ports. Without one it is static.
"""

from pathlib import Path

import pytest
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKER_IDS, FILE, Membership, stored
from board_cli.errors import CliError
from board_cli.running.startup import quorum_addresses


def settings(layout: Layout, name: str) -> dict[str, str]:
    """Return the broker settings on the command line of this process."""
    (command,) = (spec.command for spec in layout.processes() if spec.name == name)
    return dict(word.split("=", 1) for word in command if "=" in word)


def test_file_is_removed_when_the_board_has_its_initial_brokers(tmp_path: Path) -> None:
    grown = Membership(3, (1, 2, 3, 4), (1, 2, 3), adding=4)
    grown.save(tmp_path)
    assert stored(tmp_path) == grown
    Membership.initial(3).save(tmp_path)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"initial_count": 3, "brokers": [1, 2], "controllers": [3]}'])
def test_damaged_file_is_reported_by_name(tmp_path: Path, text: str) -> None:
    (tmp_path / FILE).write_text(text)
    with pytest.raises(CliError, match=f"{FILE}, the list of this board's brokers, cannot be read"):
        stored(tmp_path)


@pytest.mark.parametrize("count", [1, 3])
def test_added_brokers_take_no_port_of_another_process(tmp_path: Path, count: int) -> None:
    layout = Layout(tmp_path, brokers=count)
    before = layout.ports()
    Membership(count, tuple(BROKER_IDS), (1, 2, 3)).save(tmp_path)
    added = layout.ports().keys() - before.keys()
    assert layout.ports().items() >= before.items()
    assert len(added) == 3 * (len(BROKER_IDS) - count)
    # The ports of services, including those that users add, are just above the base.
    assert min(added) > layout.port_base + 1000


def test_adding_a_fourth_broker_does_not_change_the_others_settings(tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    first = settings(layout, "broker-1")
    Membership(3, (1, 2, 3, 4), (1, 2, 3)).save(tmp_path)
    fourth = settings(layout, "broker-4")
    assert settings(layout, "broker-1") == first
    assert (fourth["process.roles"], fourth["listeners"]) == ("broker", "PLAINTEXT://127.0.0.1:9118")
    assert fourth["controller.quorum.voters"] == first["controller.quorum.voters"]


def test_a_controller_that_is_being_removed_does_not_join_again(tmp_path: Path) -> None:
    Membership(3, (1, 2, 3, 4), (1, 2, 3, 4), 8000, removing=1).save(tmp_path)
    leaving, joining = (settings(Layout(tmp_path), name) for name in ("broker-1", "broker-4"))
    assert joining.keys() - leaving.keys() == {"controller.quorum.auto.join.enable"}
    assert "controller.quorum.voters" not in joining


def test_dynamic_quorum_gets_static_voters_after_a_port_change_or_lost_directories(tmp_path: Path) -> None:
    ids, here, elsewhere = (2, 3, 4), Layout(tmp_path), Layout(tmp_path, 18000)
    formatted = tmp_path / "broker-4" / "meta.properties"
    formatted.parent.mkdir()
    formatted.touch()
    Membership(3, ids, ids, 8000, removing=1).save(tmp_path)
    with pytest.raises(CliError, match="up --port-base 8000"):
        quorum_addresses.before_start(elsewhere)
    Membership(3, ids, ids, 8000).save(tmp_path)
    # The third start is on the old ports, but the second never finished (`after_start`), so the stored addresses are uncertain.
    for layout, has_static_voters in ((here, False), (elsewhere, True), (here, True)):
        quorum_addresses.before_start(layout)
        assert ("controller.quorum.voters" in settings(layout, "broker-4")) == has_static_voters
    formatted.unlink()  # The brokers' directories are lost, so the quorum becomes static again.
    quorum_addresses.before_start(here)
    assert stored(tmp_path) == Membership(3, ids, ids)
