"""Tests of the purge, which erases deleted content, with mocked stores: when it is needed, its order, and its failures.

To remove deleted texts from Kafka, the purge makes each service finish its deletions, republishes the current state as new
events, and then "cuts" the topics, which deletes all older records. Finally it has each database and Valkey erase their remains.
The mocked steps return offsets by (topic, partition). `Record` stores the purge's schedule and history, and its `finding()` is
the line for `board status` and whether that is a fault.
"""

import json
import time
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock, Mock

import pytest
from board_cli.commands import purge
from board_cli.deployment.layout import Layout
from board_cli.deployment.purge_record import RETRY_SECONDS, Record
from board_cli.deployment.state import State
from board_cli.errors import CliError
from board_cli.services import SERVICES
from board_cli.terminal import Terminal
from board_cli.upkeep.purging import reading, steps
from confluent_kafka import Message

RUN = "2026-03-01T04:00:00.000Z"  # The id of a republish.


@pytest.mark.parametrize(
    ("event", "is_needed"),
    [
        ({"type": "article.created"}, False),
        ({"type": "article.deleted"}, True),
        ({"type": "article.deleted", "republished": RUN}, False),  # It only repeats an earlier deletion.
        ({"type": "log.republish-began", "data": {"run": RUN}}, False),
        ({"type": "log.republish-began", "data": {"run": RUN, "fault": "lost log"}}, True),
        ({"type": "log.incomplete", "data": {"reason": "the log was lost"}}, True),
    ],
)
def test_deletions_and_logs_that_may_have_lost_them_need_a_purge(
    event: dict[str, Any], is_needed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reading, "records", lambda *_: [Message(value=json.dumps(event).encode())])
    assert reading.has_deletions("", {}) == is_needed


def test_deletions_cascade_from_accounts_to_posts_to_comments(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the comments below a post that was deleted a moment ago would outlast the purge."""
    done: list[str] = []
    monkeypatch.setattr(steps, "Topics", lambda *_: None)
    monkeypatch.setattr(steps.Purge, "_in_service", lambda _, service, *__: done.append(service.name))
    monkeypatch.setattr(steps.Purge, "_wait_for_groups", lambda _, topics: done.extend(topics) or {})
    steps.Purge(Layout(tmp_path), Terminal())._complete_deletions()
    assert done == ["web", "user-topic", "article", "article-topic", "comment", "comment-topic"]


def test_nothing_is_cut_if_partitions_were_added_meanwhile(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    topics = Mock()
    monkeypatch.setattr(steps, "Topics", lambda *_: topics)
    monkeypatch.setattr(steps.cluster, "ranges", lambda *_: {})
    monkeypatch.setattr(steps.Purge, "_complete_deletions", lambda _: {("article-topic", 2): 5})
    monkeypatch.setattr(steps.Purge, "_republish", lambda *_: {("article-topic", 2): 6, ("article-topic", 3): 1})
    with pytest.raises(CliError, match="partitions were added"):
        steps.Purge(Layout(tmp_path), Terminal()).run()
    topics.cut.assert_not_called()


def test_blocked_database_fails_the_purge_last_and_stays_in_the_status_during_the_retry(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    record, erased, findings, clock = Record(tmp_path), [], [], [1_800_000_000.0]

    def follow(layout: Layout, service: Any, arguments: tuple[str, ...], **_: object) -> dict[str, Any]:
        """Replace the command that erases one service's database. A PostgreSQL replication slot blocks that of `article`."""
        if service.name == "article":
            findings.append(record.finding())
            clock[0] += 2 * RETRY_SECONDS
            raise CliError("article: held by the slot standby")
        erased.append(service.name)
        return {"remains": []}

    for name in ("Topics", "cluster", "reading", "valkey"):
        monkeypatch.setattr(steps, name, MagicMock())
    for name, result in {"_complete_deletions": {}, "_republish": {}, "_wait_for_groups": {}, "_roll_letters": ({}, {})}.items():
        monkeypatch.setattr(steps.Purge, name, Mock(return_value=result))
    monkeypatch.setattr(steps.Purge, "_cut", Mock())
    monkeypatch.setattr(steps, "follow", follow)
    monkeypatch.setattr(purge, "require_running", lambda data: (Layout(data), State(1, 8000, phase="ready")))
    monkeypatch.setattr(time, "time", lambda: clock[0])
    record.note_start(24 * 3600)
    for attempt in (1, 2):  # A manual purge, and then the periodic job's retry.
        with pytest.raises(CliError, match="held by the slot standby"):
            purge._once(tmp_path, Terminal(), is_job=attempt == 2)
        assert record.due_at() == clock[0] + attempt * RETRY_SECONDS
    assert set(erased) == SERVICES.keys() - {"article"} and steps.valkey.rewrite.called
    assert not record.history().erased_until
    for text, is_fault in (findings[-1], record.finding()):  # The status during the retry, and after it.
        assert is_fault and "held by the slot standby" in text
