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


@pytest.mark.parametrize("name", [name for name in COMMANDS if name != "random-uuid"])
def test_every_command_has_help(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        main([name, "--help"])
    assert ended.value.code == 0
    assert f"tinykraft {name}" in capsys.readouterr().out


@pytest.mark.full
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
