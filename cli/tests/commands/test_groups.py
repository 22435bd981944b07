"""Tests of the table that `board groups` prints: Kafka's columns, and dashes for missing values."""

import pytest
from board_cli.__main__ import build_parser
from board_cli.commands import groups
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import State
from tinykraft_cluster.values import Position


def shown(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], rows: list[Position]) -> list[list[str]]:
    """Run the command as if the broker had reported `rows`, and return the words of each printed line."""
    monkeypatch.setattr(groups, "require_running", lambda data: (Layout(data), State(1, 8000)))
    monkeypatch.setattr(groups, "group_positions", lambda bootstrap_servers, **options: rows)
    assert groups.run(build_parser().parse_args(["groups"])) == 0
    return [line.split() for line in capsys.readouterr().out.splitlines()]


def test_each_partition_is_printed_as_one_row(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    member = "read-view-" + "0" * 60
    rows = [
        # Group, topic, partition, committed offset, log end, member, host, and lag in seconds.
        Position("read-view", "article-topic", 0, 3, 5, member, "/127.0.0.1", 7.25),
        Position("read-view", "article-topic", 1, None, 0),
    ]
    assert shown(monkeypatch, capsys, rows) == [
        ["GROUP", "TOPIC", "PARTITION", "COMMITTED-OFFSET", "LOG-END-OFFSET", "LAG", "SECONDS", "MEMBER", "HOST"],
        ["read-view", "article-topic", "0", "3", "5", "2", "7.2", member, "/127.0.0.1"],
        ["read-view", "article-topic", "1", "-", "0", "-", "-", "-", "-"],
    ]


def test_message_is_printed_when_there_is_no_group(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    assert shown(monkeypatch, capsys, [])[0][:4] == ["no", "group", "has", "a"]
