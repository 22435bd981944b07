"""Tests of the commands' terminal output: long lines are not cut, and a closed pipe does not end the process."""

import subprocess
import sys

import pytest
from board_cli.terminal import Terminal, plain_table, working
from waiting import wait_until


def test_long_lines_and_wide_tables_are_not_cut(capsys: pytest.CaptureFixture[str]) -> None:
    terminal = Terminal()
    line = "[bold]x[/bold] " * 60
    terminal.say(line)
    table = plain_table("a", "b")
    table.add_row("m" * 70, "n" * 70)
    terminal.show(table)
    out = capsys.readouterr().out.splitlines()
    assert out[0] == line
    assert out[2].split() == ["m" * 70, "n" * 70]


def test_short_progress_prints_nothing_without_a_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    with Terminal().progress() as progress:
        assert list(progress.track([1, 2])) == [1, 2]
    assert capsys.readouterr() == ("", "")


def test_long_work_prints_its_innermost_step_to_standard_error(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("board_cli.terminal.LINE_SECONDS", 0.01)

    def expect(line: str) -> None:
        def is_printed() -> bool:
            out, err = capsys.readouterr()
            assert out == ""
            return line in err

        wait_until(is_printed, line)

    with working("purging"):
        with Terminal().progress() as progress:
            progress.add_task("checking", total=1, completed=1)
            for number in progress.track(range(8), description="copying"):
                if number == 2:
                    expect("copying: 25% (")
        expect("purging (")


@pytest.mark.full
def test_closed_pipe_does_not_end_the_process() -> None:
    """This is the case of `./board up | head -1`."""
    code = """
import sys
from board_cli.terminal import Terminal
terminal = Terminal()
for _ in range(20_000):
    terminal.say("line")
sys.stderr.write("end")
"""
    process = subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert process.stdout is not None and process.stderr is not None
    assert process.stdout.readline() == "line\n"
    process.stdout.close()
    assert process.stderr.read() == "end"
    process.stderr.close()
    assert process.wait() == 0
