"""Tests of what differs between a checkout and an installed board: the default data directory, and the available commands."""

from pathlib import Path

import pytest
from board_cli.__main__ import EDITING_COMMANDS, SCRIPTS, main
from board_cli.installation import default_data
from board_cli.services import ROOT


@pytest.mark.parametrize(
    ("in_checkout", "variables", "expected"),
    [
        (True, {"XDG_DATA_HOME": "/share"}, ROOT / "data"),
        (False, {}, "/home/mina/.local/share/board"),
        (False, {"XDG_DATA_HOME": "/share"}, "/share/board"),
        (False, {"XDG_DATA_HOME": "relative"}, "/home/mina/.local/share/board"),
        (False, {"XDG_DATA_HOME": "/share", "BOARD_DATA": "/chosen"}, "/chosen"),
    ],
)
def test_default_data_directory_depends_on_checkout_and_variables(
    in_checkout: bool, variables: dict[str, str], expected: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("board_cli.installation.IN_CHECKOUT", in_checkout)
    for name, value in {"HOME": "/home/mina", "XDG_DATA_HOME": "", "BOARD_DATA": "", **variables}.items():
        monkeypatch.setenv(name, value)
    assert default_data() == Path(expected)


@pytest.mark.parametrize("command", [*SCRIPTS, *EDITING_COMMANDS])
def test_development_commands_are_rejected_without_a_checkout(
    command: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("board_cli.__main__.IN_CHECKOUT", False)
    assert main([command]) == 1
    output = capsys.readouterr().err
    assert output.startswith(f"board: {command} needs a checkout")
    assert f"git clone the repository, and run ./board {command} in it" in output
