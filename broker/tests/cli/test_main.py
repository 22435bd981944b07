"""Tests the entry point of `tinykraft`: its command table, help, suggestions for typos, and broken pipes."""

import importlib
import os
import subprocess
import sys

import pytest
import tinykraft
from tinykraft.cli.main import COMMANDS, main, module_of


def test_every_command_has_a_module() -> None:
    for name in COMMANDS:
        assert callable(importlib.import_module(module_of(name)).main)


def test_usage_names_every_command(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--help"]) == 0
    shown = capsys.readouterr().out
    assert all(f"  {name} " in shown for name in COMMANDS)
    assert main([]) == 1


def test_version_option_prints_the_version(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--version"]) == 0
    assert capsys.readouterr().out == f"{tinykraft.__version__}\n"


def test_an_unknown_command_is_named(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["topic"]) == 1
    assert "unknown command topic" in capsys.readouterr().err


def test_help_lists_the_commands_in_groups_with_the_everyday_ones_first(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--help"]) == 0
    _, *groups = (block.splitlines() for block in capsys.readouterr().out.split("\n\n"))
    assert len(groups) > 1 and all(title.endswith(":") for title, *_ in groups)
    assert groups[0][0] == "Everyday use:"
    names = [line.split()[0] for _, *lines in groups for line in lines]
    assert names[:2] == ["start", "topics"]
    assert sorted(names) == sorted(COMMANDS)


@pytest.mark.parametrize(
    ("mistyped", "meant"), [("topic", "topics"), ("strat", "start"), ("ACL", "acls"), ("kafka-configs.sh", "configs")]
)
def test_mistyped_command_suggests_the_right_one(mistyped: str, meant: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main([mistyped, "--list"]) == 1
    out, err = capsys.readouterr()
    assert (out, len(err.splitlines())) == ("", 2)
    assert f"Did you mean {meant}" in err


def test_unknown_command_without_a_similar_one_shows_the_usage(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["xyzzy"]) == 1
    shown = capsys.readouterr().err
    assert "usage: tinykraft" in shown and "Did you mean" not in shown


@pytest.mark.parametrize("name", [name for name in COMMANDS if name != "random-uuid"])
def test_every_command_has_help(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        main([name, "--help"])
    assert ended.value.code == 0
    assert f"tinykraft {name}" in capsys.readouterr().out


@pytest.mark.ci
def test_redirected_output_is_utf_8_with_lf() -> None:
    """On Windows, Python's own choice is CRLF and the locale's code page."""
    command = [sys.executable, "-m", "tinykraft.cli.main"]
    shown = subprocess.run([*command, "topics", "--help"], capture_output=True, timeout=60, check=True).stdout
    assert "HOST:PORT[,…]".encode() in shown and b"\r" not in shown
    assert "주문\n".encode() in subprocess.run([*command, "주문"], capture_output=True, timeout=60, check=False).stderr


@pytest.mark.ci
@pytest.mark.parametrize("arguments", [("--help",), ("--version",), ("topics", "--help"), ("random-uuid",)])
def test_closed_standard_output_ends_the_command_silently(arguments: tuple[str, ...]) -> None:
    reading, writing = os.pipe()
    os.close(reading)
    command = [sys.executable, "-m", "tinykraft.cli.main", *arguments]
    try:
        done = subprocess.run(command, stdout=writing, stderr=subprocess.PIPE, text=True, timeout=60, check=False)
    finally:
        os.close(writing)
    assert done.stderr == ""
