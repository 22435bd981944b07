"""Tests of the `board` command's argument parser and dispatch: defaults, help, error messages and exit statuses."""

import re
from pathlib import Path

import pytest
from board_cli.__main__ import COMMAND_GROUPS, build_parser, main
from board_cli.deployment.ports import PORT_BASE
from board_cli.errors import CliError
from board_cli.services import ROOT


def test_options_have_their_defaults_and_accept_values() -> None:
    up = build_parser().parse_args(["up"])
    assert (up.detach, up.port_base, up.data.name, up.brokers) == (False, PORT_BASE, "data", None)
    assert build_parser().parse_args(["up", "--brokers", "1"]).brokers == 1
    load = build_parser().parse_args(["load", "--seconds", "2.5", "--rate", "9"])
    assert (load.seconds, load.rate) == (2.5, 9.0)


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["up", "--port-base", "80"], "argument --port-base: '80' is not allowed; a whole number from 1024 to "),
        (["up", "--port-base", "eighty"], "'eighty' is not allowed"),
        (["up", "--port-base", "65535"], "'65535' is not allowed"),
        (["load", "--rate", "0"], "argument --rate: '0' is not allowed; a number above 0 is"),
        (["load", "--seconds", "-1"], "argument --seconds: '-1' is not allowed"),
        (["load", "--seconds", "inf"], "'inf' is not allowed"),
        (["verify", "--timeout", "nan"], "'nan' is not allowed"),
        (["up", "--brokers", "2"], "argument --brokers: invalid choice: 2"),
        (["drill", "acks", "--replicas", "2"], "argument --replicas: invalid choice: 2"),
        (["drill", "earthquake"], "argument NAME: invalid choice: 'earthquake'"),
        (["drill", "leader-dies", "--language", "fr"], "argument --language: invalid choice: 'fr'"),
        (["up", "--fast"], "unrecognized arguments: --fast; ./board up --help lists the options"),
        (["up", "--data", ""], "argument --data: it is empty; the name of a directory is needed"),
        (["check", "populra"], "argument SERVICE: invalid choice: 'populra'"),
        (["fly"], "invalid choice: 'fly'"),
        ([], "required: COMMAND"),
    ],
)
def test_invalid_arguments_exit_with_2_and_say_what_is_allowed(
    arguments: list[str], expected: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as raised:
        main(arguments)
    assert raised.value.code == 2
    # From Python 3.14 on, argparse puts a number that is no valid choice in quotes.
    assert expected in capsys.readouterr().err.replace("invalid choice: '2'", "invalid choice: 2")


def test_help_lists_every_command_once_with_the_everyday_group_first(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    parser = build_parser()
    text, commands = parser.format_help(), next(action.choices for action in parser._actions if action.dest == "command")
    listed = re.findall(r"^  ([a-z][\w-]*)  +\S", text, re.MULTILINE)
    assert sorted(listed) == sorted(commands)
    assert listed[:4] == ["up", "down", "status", "seed"]
    assert re.findall(r"^(\w+):$", text, re.MULTILINE) == [*COMMAND_GROUPS, "options"]
    assert max(map(len, text.splitlines())) <= 80


@pytest.mark.parametrize(
    ("words", "hint"),
    [
        ("stauts", "'stauts'; did you mean 'status'?"),
        ("UP --detach", "'UP'; did you mean 'up'?"),
        ("help reset_link", "'reset_link'; did you mean 'reset-link'?"),
        ("tset", "'tset'; did you mean 'test'?"),
        ("start", "'start'; did you mean 'up'?"),
        ("shell", "'shell'; did you mean 'manage'?"),
        ("fly", "'fly'; ./board --help lists the commands"),
    ],
)
def test_mistyped_command_suggests_the_closest_name(words: str, hint: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as raised:
        main(words.split())
    assert raised.value.code == 2
    assert capsys.readouterr().err.endswith(f"invalid choice: {hint}\n")


@pytest.mark.parametrize("command", ["status", "groups", "jobs", "seed", "load", "verify", "purge", "drill leader-dies"])
def test_command_fails_with_a_hint_if_no_board_is_running(
    command: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main([*command.split(), "--data", str(tmp_path)]) == 1
    assert capsys.readouterr().err == f"board: no board is running on {tmp_path}; start it with ./board up --data {tmp_path}\n"


def test_down_succeeds_if_no_board_is_running(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["down", "--data", str(tmp_path)]) == 0
    assert capsys.readouterr().out == f"no board is running on {tmp_path}\n"


@pytest.mark.parametrize(
    ("words", "script"),
    [
        (["test", "cli", "-k", "lock", "-x"], "tools/run_tests.py"),
        (["simulate", "--kind", "process", "--seed", "7"], "simulation/simulate.py"),
        (["bench", "--brokers", "3"], "bench/run.py"),
        (["check"], "tools/check.py"),
        (["check", "popular"], "tools/check.py"),
        (["release", "1.2.0"], "tools/release.py"),
    ],
)
def test_arguments_of_script_commands_are_forwarded(words: list[str], script: str, monkeypatch: pytest.MonkeyPatch) -> None:
    called: list[list[str]] = []

    def execv(program: str, arguments: list[str]) -> None:
        called.append(arguments)
        raise SystemExit(0)

    monkeypatch.setattr("os.execv", execv)
    with pytest.raises(SystemExit):
        main(words)
    assert called[0][1] == str(ROOT / script)
    assert Path(called[0][1]).is_file()
    assert called[0][2:] == words[1:]


def test_cli_error_is_printed_as_one_line(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    def fail(arguments: object) -> int:
        raise CliError("the cable is out")

    monkeypatch.setattr("board_cli.commands.status.run", fail)
    assert main(["status"]) == 1
    assert capsys.readouterr().err == "board: the cable is out\n"


def test_import_of_a_missing_file_says_how_a_container_gets_it(tmp_path, capsys) -> None:
    assert main(["import", "--data", str(tmp_path), "--board", "free", str(tmp_path / "topics.mbox")]) == 1
    assert f"there is no file {tmp_path}/topics.mbox; in a container, mount it" in capsys.readouterr().err
