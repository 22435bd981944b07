"""Tests of the runner of scenario files (`scenarios.py`): parsing commands, comparing output, and `--rewrite`.

A scenario file is a data-driven test. Each block has commands, a line `----`, and the expected output (the "trace"). The commands
are run on a "stage", an object with a `do_*` method for each. `play` returns the file's text with the actual output.
"""

from pathlib import Path

import pytest
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from .scenarios import Command, ScenarioError, milliseconds, parse, parse_command, play, run_scenario

STORY = """\
# A counter that can be asked.
# It begins at 0.
add 2
add 3 times=2
----
8

# Nothing is left here.
reset
----

show loudly
break
----
it is 0!
break: UNKNOWN_SERVER_ERROR: broken
"""


class Counter:
    """A minimal stage: each `do_*` method implements one scenario command."""

    def __init__(self) -> None:
        self.value = 0

    def do_add(self, command: Command) -> str | None:
        self.value += command.number(0) * command.number("times", 1)
        return str(self.value) if "times" in command.options else None

    def do_reset(self, command: Command) -> None:
        self.value = 0

    def do_show(self, command: Command) -> list[str]:
        return [f"it is {self.value}" + ("!" if command.flag("loudly") else "")]

    def do_break(self, command: Command) -> None:
        raise KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR, "broken")

    def do_tear_up(self, command: Command) -> str:
        return "one\n\ntwo"


def test_a_command_has_words_and_options() -> None:
    command = parse_command("append 5 key=a=b now timeout=1m30s")
    assert command == Command("append", ("5", "now"), {"key": "a=b", "timeout": "1m30s"})
    # An integer selects a positional word, and a string an option. The second argument is the default.
    assert (command.number(0), command.number(7, 3), command.number("none", 4)) == (5, 3, 4)
    assert (command.milliseconds("timeout"), command.milliseconds(9, 8)) == (90_000, 8)
    assert command.flag("now") and not command.flag("later")
    assert (command.word(1), command.word(2, "x")) == ("now", "x")


def test_durations_are_parsed_and_malformed_ones_rejected() -> None:
    assert [milliseconds(text) for text in ("5ms", "10s", "2h30m", "1d")] == [5, 10_000, 9_000_000, 86_400_000]
    for text in ("", "10", "s", "1s 2s", "1.5s", "-1s"):
        with pytest.raises(ValueError, match="is no duration"):
            milliseconds(text)


def test_scenario_with_the_expected_output_passes(tmp_path: Path) -> None:
    path = tmp_path / "story.txt"
    path.write_text(STORY)
    assert play(parse(STORY), Counter()) == STORY
    run_scenario(path, Counter())


def test_unexpected_output_fails_with_a_diff(tmp_path: Path) -> None:
    path = tmp_path / "story.txt"
    path.write_text(STORY.replace("8\n", "9\n"))
    with pytest.raises(AssertionError, match=r"story\.txt leaves another trace[\s\S]*-9\n\+8"):
        run_scenario(path, Counter())
    assert "9\n" in path.read_text()


def test_rewrite_updates_the_file_with_the_actual_output(tmp_path: Path) -> None:
    path = tmp_path / "story.txt"
    path.write_text("# New.\nadd 1\nshow\n\n# More.\n\nadd 2\nshow")
    run_scenario(path, Counter(), rewrite=True)
    assert path.read_text() == "# New.\nadd 1\nshow\n----\nit is 1\n\n# More.\n\nadd 2\nshow\n----\nit is 3\n"
    run_scenario(path, Counter())


def test_command_without_expected_output_fails(tmp_path: Path) -> None:
    path = tmp_path / "story.txt"
    path.write_text("show\n")
    with pytest.raises(AssertionError, match="it is 0"):
        run_scenario(path, Counter())


def test_unknown_command_or_blank_output_line_raises_scenario_error() -> None:
    with pytest.raises(ScenarioError, match="subtract is no command; there are add, break, reset, show, tear-up"):
        play(parse("subtract 1\n"), Counter())
    with pytest.raises(ScenarioError, match="tear-up left 1 blank lines"):
        play(parse("tear-up\n"), Counter())
