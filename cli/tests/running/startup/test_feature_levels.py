"""Tests that a board raises the Kafka feature levels of its own brokers at startup, and never those of an external cluster.

A feature level switches a protocol on for the whole cluster. A cluster that an older release created lacks the LEVELS, so both
`board up` and docker-compose.yml raise them.
"""

import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from board_cli.deployment.layout import Layout
from board_cli.running.startup import feature_levels
from tinykraft.cli import main as cli
from tinykraft.testing import BrokerThread

LEVELS = {"transaction.version": 2, "group.version": 1, "share.version": 1}


@pytest.fixture
def older(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """Start a broker with the feature levels of the first release, and yield its address."""
    with BrokerThread() as broker:
        features = [f"--feature={name}" for name in LEVELS]
        assert cli.main(["features", "--bootstrap-server", broker.bootstrap_servers, "disable", *features]) == 0
        monkeypatch.setattr(Layout, "bootstrap_servers", broker.bootstrap_servers)
        yield broker.bootstrap_servers


def raise_levels(layout: Layout) -> list[str]:
    """Raise the levels, and return each printed line up to its first semicolon."""
    lines: list[str] = []
    feature_levels.raise_levels(layout, lambda: None, lines.append)
    return [line.partition(";")[0] for line in lines]


@pytest.mark.full
def test_levels_are_raised_once_and_only_on_the_boards_own_cluster(older: str, tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    assert raise_levels(replace(layout, external_broker=older)) == []
    assert raise_levels(layout) == [f"raised {name} of the brokers from 0 to {level}" for name, level in LEVELS.items()]
    assert raise_levels(layout) == []


@pytest.mark.full
def test_rejected_upgrade_gives_a_warning_with_the_command_to_retry(
    older: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(feature_levels, "LEVEL", 3)  # A transaction.version that the broker does not support.
    monkeypatch.setattr(feature_levels, "RETRY_SECONDS", 0)
    warning, *others = raise_levels(Layout(tmp_path))
    assert [line.split()[:2] for line in others] == [["raised", "group.version"], ["raised", "share.version"]]
    assert warning.startswith("warning: transaction.version stays at 0: Could not upgrade")
    assert warning.endswith(f"broker features --bootstrap-server {older} upgrade --feature transaction.version=3")


@pytest.mark.full
def test_compose_raises_the_levels_once_and_refuses_a_topic_that_loses_events(older: str, tmp_path: Path) -> None:
    def run_topics_container() -> subprocess.CompletedProcess[str]:
        environment = {"KAFKA_BOOTSTRAP_SERVERS": older, "BOARD_DATA": str(tmp_path)}
        command = [sys.executable, "-m", "board_cli.compose.topics"]
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)

    first = run_topics_container()
    assert first.returncode == 0, first.stderr
    assert [line.split()[:2] for line in first.stdout.splitlines()] == [["raised", name] for name in LEVELS]

    topic = ["--entity-type", "topics", "--entity-name", "article-topic"]
    assert cli.main(["configs", "--bootstrap-server", older, "--alter", *topic, "--add-config", "retention.bytes=1000"]) == 0
    second = run_topics_container()
    assert (second.returncode, second.stdout) == (1, "")
    assert "has retention.bytes=1000 and loses old events" in second.stderr
