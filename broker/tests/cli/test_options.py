"""Tests what the commands share: option and settings parsing, one-line errors, and exit statuses after signals.

`run(parser, arguments, action)` parses the arguments, calls the action, and turns the outcome into an exit status.
`client_settings(file, pairs, extra_names)` merges a properties file with key=value options.
"""

import argparse
import signal
from pathlib import Path

import pytest
from tinykraft.cli.failures import Unavailable, UsageError
from tinykraft.cli.options import (
    choice,
    client_settings,
    compile_pattern,
    flag,
    key_values,
    make_parser,
    number,
    partitions_of,
    run,
)
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError


def exit_status(error: BaseException | None, status: int = 0) -> int:
    """Run a command that raises `error` or returns `status`, and return its exit status."""

    def act(options: argparse.Namespace) -> int:
        if error is not None:
            raise error
        return status

    return run(make_parser("tool", "What it does."), [], act)


def test_the_action_decides_the_status(capsys: pytest.CaptureFixture[str]) -> None:
    assert exit_status(None, 0) == 0
    assert exit_status(None, 1) == 1
    assert capsys.readouterr() == ("", "")


@pytest.mark.parametrize(
    ("error", "words"),
    [
        (UsageError("say it so"), "say it so"),
        (Unavailable("nobody there"), "nobody there"),
        (KafkaError(ErrorCode.NON_EMPTY_GROUP, "group 'g' is busy"), "group 'g' is busy"),
        (KafkaError(ErrorCode.NON_EMPTY_GROUP), "The group is not empty."),
    ],
)
def test_expected_failure_is_printed_as_one_line(error: Exception, words: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert exit_status(error) == 1
    assert capsys.readouterr() == ("", f"tinykraft tool: {words}\n")


def test_unexpected_exception_propagates() -> None:
    with pytest.raises(ZeroDivisionError):
        exit_status(ZeroDivisionError())


@pytest.mark.parametrize("number", [number for number in signal.Signals if number.name in ("SIGINT", "SIGTERM", "SIGBREAK")])
def test_signal_sets_the_exit_status_and_the_handler_is_restored(
    number: signal.Signals, capsys: pytest.CaptureFixture[str]
) -> None:
    before = signal.getsignal(number)

    def wait(options: argparse.Namespace) -> int:
        signal.raise_signal(number)
        return 0

    assert run(make_parser("tool", ""), [], wait) == 128 + number
    assert capsys.readouterr() == ("", "")
    assert signal.getsignal(number) is before


def test_signal_is_not_caught_by_except_exception() -> None:
    def wait(options: argparse.Namespace) -> int:
        try:
            signal.raise_signal(signal.SIGTERM)
        except Exception:  # noqa: BLE001 - that is the point
            return 1
        return 0

    assert run(make_parser("tool", ""), [], wait) == 128 + signal.SIGTERM


def test_unknown_and_refused_options_are_named() -> None:
    parser = make_parser("tool", "")
    # `refuse` declares an option of Kafka's tool that is not supported here; `value` says whether it takes a value.
    parser.refuse("--old", why="it is gone")
    parser.refuse("--flag", value=False)
    for arguments, words in (
        (["--fooo"], "unrecognized arguments: --fooo; see tinykraft tool --help"),
        (["--old", "x"], "--old is not supported: it is gone"),
        (["--old=x"], "--old is not supported"),
        (["--flag"], "--flag is not supported"),
        (["--bootstrap"], "--bootstrap"),
    ):
        with pytest.raises(UsageError) as raised:
            parser.parse_args(arguments)
        assert words in str(raised.value)
    assert "--old" not in parser.format_help()


def test_quotes_in_the_file_give_a_warning_without_the_values(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "client.properties"
    file.write_text('acks="all"\nssl.key.password="s3cret"\n')
    client_settings(str(file), [], {"acks"})
    advice = "quotes are part of a value in a properties file; remove those of acks"
    assert capsys.readouterr().err == f"tinykraft: warning: {file}: {advice}\n"


def test_settings_from_options_override_those_of_the_file(tmp_path: Path) -> None:
    file = tmp_path / "client.properties"
    file.write_text("# ours\nclient.id=mine\nacks=1\nrequest.timeout.ms=5\n")
    settings = client_settings(str(file), ["acks=all", "security.protocol=PLAINTEXT"], {"acks"})
    assert settings == {"client.id": "mine", "acks": "all", "request.timeout.ms": "5", "security.protocol": "PLAINTEXT"}
    assert client_settings(None, []) == {}


@pytest.mark.parametrize(
    ("pairs", "words"),
    [
        (["acks"], "--command-property acks is not of the form key=value"),
        (["=x"], "is not of the form key=value"),
        (["linger.ms=5", "acks=1"], "linger.ms is not supported; supported are acks, client.id"),
    ],
)
def test_unsupported_or_malformed_settings_are_rejected(pairs: list[str], words: str) -> None:
    with pytest.raises(UsageError) as raised:
        client_settings(None, pairs, {"acks"})
    assert words in str(raised.value)


def test_missing_properties_file_is_reported(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"cannot read .*none\.properties: No such file"):
        client_settings(str(tmp_path / "none.properties"), [])


def test_number_flag_and_choice_settings_are_parsed() -> None:
    settings = {"n": "7", "bad": "x", "yes": " TRUE ", "codec": "lz4"}
    # The arguments after the name are the default, and then the minimum or the allowed values.
    assert number(settings, "n", 1, 0) == 7
    assert number(settings, "m", 1, 0) == 1
    assert flag(settings, "yes", False)
    assert flag(settings, "none", True)
    assert choice(settings, "codec", "none", ("none", "lz4")) == "lz4"
    for bad, words in (
        (lambda: number(settings, "bad", 1, 0), "bad=x is not a number"),
        (lambda: number(settings, "n", 1, 8), "n=7 is too small, at least 8 is needed"),
        (lambda: flag(settings, "n", True), "n=7 is neither true nor false"),
        (lambda: choice(settings, "codec", "none", ("none", "gzip")), "codec=lz4 is not supported, only gzip, none"),
    ):
        with pytest.raises(UsageError) as raised:
            bad()
        assert words in str(raised.value)


def test_key_values_keep_the_value_verbatim() -> None:
    assert key_values(["key.separator==", "a= b "], "--property") == {"key.separator": "=", "a": " b "}


@pytest.mark.parametrize(("text", "expected"), [("t", ("t", None)), ("t:0", ("t", [0])), ("t:2,0", ("t", [2, 0]))])
def test_topic_with_a_partition_list_is_parsed(text: str, expected: tuple[str, list[int] | None]) -> None:
    assert partitions_of(text) == expected


@pytest.mark.parametrize("text", ["t:", "t:x", "t:1,", ":1", "t:-1", "t:²"])
def test_malformed_partition_list_is_rejected(text: str) -> None:
    with pytest.raises(UsageError, match="is not of the form topic:0,1,2"):
        partitions_of(text)


def test_topic_pattern_treats_commas_as_alternatives() -> None:
    pattern = compile_pattern("a.*,b", "--topic")
    assert pattern.fullmatch("abc")
    assert pattern.fullmatch("b")
    assert not pattern.fullmatch("bc")
    with pytest.raises(UsageError, match=r"--topic \( is not a valid regular expression"):
        compile_pattern("(", "--topic")
