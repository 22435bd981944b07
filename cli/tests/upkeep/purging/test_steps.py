"""Tests of the purge, which erases deleted content, with mocked stores: when it is needed, its order, and its failures.

To remove deleted texts from Kafka, the purge makes each service finish its deletions, republishes the current state as new
events, and then "cuts" the topics, which deletes all older records. Finally it has each database and Valkey erase their remains.
The mocked steps return offsets by (topic, partition). `Record` stores the purge's schedule and history, and its `finding()` is
the line for `board status` and whether that is a fault.
"""

import json
import subprocess
import sys
import time
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock, Mock

import pytest
from board_cli.commands import purge
from board_cli.deployment.layout import Layout
from board_cli.deployment.purge_record import RETRY_SECONDS, History, Record
from board_cli.deployment.state import State
from board_cli.errors import CliError
from board_cli.services import SERVICES
from board_cli.terminal import Terminal
from board_cli.upkeep.purging import reading, steps, valkey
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


def log_of(monkeypatch: pytest.MonkeyPatch, *events: tuple[str, int, str, str]) -> dict[tuple[str, int], range]:
    """Replace the log by these events, each as (topic, partition, key, type), and return the ranges of its partitions."""
    log = [
        Message(topic=topic, partition=number, key=key.encode(), value=json.dumps({"type": kind}).encode())
        for topic, number, key, kind in events
    ]
    monkeypatch.setattr(
        reading, "records", lambda _, ranges: [item for item in log if (item.topic(), item.partition()) in ranges]
    )
    return {(topic, number): range(len(log)) for topic, number, _, _ in events}


@pytest.mark.parametrize("kind", ["article.deleted", "article.updated", "article.hidden", "article.unliked", "article.decided"])
def test_partitions_are_stale_if_they_have_a_deletion_or_its_key(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    ranges = log_of(
        monkeypatch,
        ("articles", 0, "7", "article.created"),  # This key has moved to partition 1.
        ("articles", 1, "7", kind),
        ("articles", 2, "8", "article.created"),
        ("comments", 1, "7", "comment.created"),
    )
    assert reading.stale_partitions("", ranges) == {("articles", 0), ("articles", 1)}
    monkeypatch.setattr(reading, "KEYS_MAX", 0)
    assert reading.stale_partitions("", ranges) == ranges.keys()


@pytest.mark.parametrize(("letters", "clean"), [(range(3, 3), {("article-topic", 1)}), (range(3, 4), set())])
def test_no_partition_is_skipped_in_an_unknown_topic_or_while_there_is_a_dead_letter(
    letters: range, clean: set[tuple[str, int]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    events = ("article-topic", 0, "7", "article.deleted"), ("article-topic", 1, "8", "article.created")
    ranges = log_of(monkeypatch, *events, ("notes", 0, "9", "note.removed"))
    monkeypatch.setattr(steps, "Topics", lambda *_: None)
    monkeypatch.setattr(steps.cluster, "ranges", lambda _, topics: ranges if topics == steps.TOPICS else {("dlt", 0): letters})
    assert steps.Purge(Layout(tmp_path), Terminal())._clean_partitions() == clean


@pytest.mark.parametrize(
    ("kind", "has_left_some"), [("article.liked", False), ("article.unliked", True), ("article.deleted", True)]
)
def test_event_that_a_cut_only_hides_makes_another_purge_necessary(
    kind: str, has_left_some: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log_of(monkeypatch, ("articles", 0, "7", kind))
    for name in ("Topics", "cluster", "files"):
        monkeypatch.setattr(steps, name, MagicMock())
    results = {"_complete_deletions": {("articles", 0): 5}, "_republish": {("articles", 0): 6}, "_roll_letters": ({}, {})}
    for name in (*results, "_wait_for_groups", "_cut", "_erase_in_services", "_erase_in_valkey"):
        monkeypatch.setattr(steps.Purge, name, Mock(return_value=results.get(name, [])))
    (purge_run := steps.Purge(Layout(tmp_path), Terminal())).run()
    assert purge_run.has_left_some is has_left_some


def test_dead_letters_of_skipped_partitions_stay(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Such a letter can arrive during the purge. Without it, no later purge would repair what its consumer has missed."""
    for name in ("Topics", "cluster", "reading", "files"):
        monkeypatch.setattr(steps, name, MagicMock())
    results = {
        "_complete_deletions": {("articles", 0): 5, ("articles", 1): 5},
        "_clean_partitions": {("articles", 1)},
        "_republish": {("articles", 0): 6},
        "_roll_letters": ({}, {}),
    }
    for name in (*results, "_wait_for_groups", "_cut", "_erase_in_services", "_erase_in_valkey"):
        monkeypatch.setattr(steps.Purge, name, Mock(return_value=results.get(name, [])))
    steps.Purge(Layout(tmp_path), Terminal(), is_selective=True).run()
    steps.Purge._roll_letters.assert_called_once_with({("articles", 0): 6, ("articles", 1): 0})
    assert steps.Purge._cut.call_args.args[0] == {("articles", 0): 6}


@pytest.mark.parametrize(
    ("is_job", "is_needed", "is_selective"), [(True, False, True), (True, True, False), (False, False, False)]
)
def test_only_the_job_skips_partitions_and_only_if_the_last_purge_has_left_nothing(
    is_job: bool, is_needed: bool, is_selective: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (record := Record(tmp_path)).store_history(History(is_needed=is_needed))
    monkeypatch.setattr(purge, "_has_something_to_erase", lambda _: True)
    monkeypatch.setattr(purge, "Purge", Mock(side_effect=CliError("no further")))
    with pytest.raises(CliError, match="no further"):
        purge._attempt(Layout(tmp_path), record, Terminal(), is_job=is_job)
    assert purge.Purge.call_args.kwargs == {"is_selective": is_selective}


@pytest.mark.full
@pytest.mark.parametrize(("command", "unneeded"), [("purge", {"redis", "kombu"}), ("backup", {"confluent_kafka", "asyncio"})])
def test_commands_load_no_library_that_they_do_not_need_beside_their_subprocesses(command: str, unneeded: set[str]) -> None:
    program = f"import sys, board_cli.__main__, board_cli.commands.{command}; print(*sys.modules)"
    assert not unneeded.intersection(subprocess.check_output([sys.executable, "-c", program], text=True).split())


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

    for name in ("Topics", "cluster", "reading"):
        monkeypatch.setattr(steps, name, MagicMock())
    monkeypatch.setattr(valkey, "rewrite", Mock())
    for name, result in {"_complete_deletions": {}, "_republish": {}, "_wait_for_groups": {}, "_roll_letters": ({}, {})}.items():
        monkeypatch.setattr(steps.Purge, name, Mock(return_value=result))
    monkeypatch.setattr(steps.Purge, "_cut", Mock())
    monkeypatch.setattr(steps, "follow", follow)
    monkeypatch.setattr(purge, "require_running", lambda data: (Layout(data), State(1, 8000, phase="ready")))
    monkeypatch.setattr(time, "time", lambda: clock[0])
    record.store_schedule(24 * 3600)
    for attempt in (1, 2):  # A manual purge, and then the periodic job's retry.
        with pytest.raises(CliError, match="held by the slot standby"):
            purge._once(tmp_path, Terminal(), is_job=attempt == 2)
        assert record.due_at() == clock[0] + attempt * RETRY_SECONDS
    assert set(erased) == SERVICES.keys() - {"article"} and valkey.rewrite.called
    assert not record.history().erased_until
    for text, is_fault in (findings[-1], record.finding()):  # The status during the retry, and after it.
        assert is_fault and "held by the slot standby" in text


def test_nothing_is_cut_until_valkey_has_fsynced(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a power cut, a projection would otherwise need events that are gone, and keep a deleted post."""
    topics, follow = Mock(), Mock(side_effect=CliError("no fsync"))
    monkeypatch.setattr(steps, "Topics", lambda *_: topics)
    monkeypatch.setattr(steps, "follow", follow)
    with pytest.raises(CliError, match="no fsync"):
        steps.Purge(Layout(tmp_path), Terminal())._cut({("articles", 0): 6}, {})
    assert follow.call_args.args[2][:2] == ("purge", "fsync")
    topics.cut.assert_not_called()
