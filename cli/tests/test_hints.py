"""Tests that the commands which messages suggest act on the data directory that the user has named."""

from pathlib import Path

import pytest
from board_cli import hints
from board_cli.errors import CliError
from board_cli.installation import default_data
from board_cli.terminal import Terminal

DATA, COMMANDS = Path("/srv/my club"), ("up", "down", "status", "brokers", "republish")
OPTION = "--data '/srv/my club'"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("start it with ./board up", f"start it with ./board up {OPTION}"),
        ("./board brokers remove 4 resumes it", f"./board brokers {OPTION} remove 4 resumes it"),
        ("Run `./board republish`; see ./board status.", f"Run `./board republish {OPTION}`; see ./board status {OPTION}."),
        ("use ./board down, or another with --data DIR", f"use ./board down {OPTION}, or another with --data DIR"),
    ],
)
def test_each_hint_gets_the_option_once(text: str, expected: str) -> None:
    """`up --detach` prints the supervisor's lines again."""
    with hints.naming(DATA, COMMANDS):
        assert hints.with_data(text) == hints.with_data(expected) == expected


@pytest.mark.parametrize("text", ["./board broker rebalance", "./board up --detach --data second", "./board upload"])
def test_other_commands_and_other_boards_are_left_alone(text: str) -> None:
    with hints.naming(DATA, COMMANDS):
        assert hints.with_data(text) == text


def test_default_directory_needs_no_option() -> None:
    with hints.naming(default_data().resolve(), COMMANDS):
        assert hints.with_data("see ./board status") == "see ./board status"


def test_output_and_errors_get_the_option_only_during_the_command(capsys: pytest.CaptureFixture[str]) -> None:
    with hints.naming(DATA, COMMANDS):
        Terminal().say("see ./board status")
    with pytest.raises(CliError, match=f"up {OPTION}$"), hints.naming(DATA, COMMANDS):
        raise CliError("start it with ./board up")
    Terminal().say("see ./board status")
    assert capsys.readouterr().out == f"see ./board status {OPTION}\nsee ./board status\n"
