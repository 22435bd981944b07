"""Tests of adaptive fetch waits (`long_polls`): when enabled, long waits end whenever clients may have to fetch something else.

A broker is idle `IDLE_AFTER_MS` after the last append or metadata change. For as long after a metadata change, a fetch waits at
most `SHORT_WAIT_MS`.

`request(wanted(topic, offset))` builds a Fetch, and `BY_NAME` is a version of it that uses topic names. `World` is a follower's
fetcher, whose requests are collected in `asked`.
"""

import errno
from collections.abc import Iterator

import pytest
from tinykraft.log import checkpoints
from tinykraft.replication.idle import IDLE_AFTER_MS, IdleDetector
from tinykraft.replication.long_polls import SHORT_WAIT_MS
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)

from ..server.handlers.test_fetch import BY_NAME, request, wanted
from ..server.world import Node, running
from .test_fetcher import World

LONG_MS = 8000


def switch(node: Node, *, is_on: bool) -> None:
    node.services.replicas.idle.is_on = node.services.replicas.long_polls.is_on = is_on


@pytest.fixture
def quiet() -> Iterator[Node]:
    """A broker that has adaptive waits enabled, and is idle."""
    with running() as node:
        switch(node, is_on=True)
        node.topic("read")
        node.topic("other")
        node.pass_time(IDLE_AFTER_MS)
        yield node


def waits(node: Node, milliseconds: int, *, min_bytes: int = 1) -> bool:
    """Return True if a fetch with a long maximum wait is answered after exactly `milliseconds`."""
    asked = node.send(request(wanted("read", 0), max_wait_ms=LONG_MS, min_bytes=min_bytes), BY_NAME)
    node.pass_time(milliseconds - 1)
    is_early = bool(asked.answers)
    node.pass_time(1)
    return not is_early and len(asked.answers) == 1


def until_tick(node: Node) -> int:
    """Return the time until the next multiple of `LONG_MS`, at which the long waits of an idle broker end."""
    return LONG_MS - node.services.clock.monotonic_ms() % LONG_MS


def test_long_waits_end_together_and_then_keep_their_length(quiet: Node) -> None:
    quiet.pass_time(until_tick(quiet) + 3000)
    assert waits(quiet, LONG_MS - 3000)
    assert waits(quiet, LONG_MS)
    quiet.pass_time(LONG_MS - 1)
    assert waits(quiet, LONG_MS), "a timer that fires a moment early must not cause another fetch"


def test_high_watermarks_are_written_while_idle_only_until_a_write_succeeds(quiet: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    outcomes = [OSError(errno.ENOSPC, "full"), OSError(errno.ENOSPC, "full"), None, "unneeded"]
    quiet.produce("read", b"a")
    monkeypatch.setattr(checkpoints, "replace_soon", lambda storage, path, data, done, **_: done(outcomes.pop(0)))
    monkeypatch.setattr(IdleDetector, "is_idle", True)
    for _ in range(5):
        quiet.services.replicas.checkpoint_high_watermarks()
    assert outcomes == ["unneeded"]


def test_waits_are_short_for_a_while_after_a_metadata_change(quiet: Node) -> None:
    quiet.pass_time(until_tick(quiet))
    assert waits(quiet, LONG_MS)
    quiet.topic("new")
    assert waits(quiet, SHORT_WAIT_MS)
    quiet.pass_time(IDLE_AFTER_MS)
    quiet.pass_time(until_tick(quiet))
    assert waits(quiet, LONG_MS)
    assert not quiet.services.replicas.long_polls._waiting


@pytest.mark.parametrize("is_on", [True, False])
def test_a_metadata_change_ends_a_long_wait_if_enabled(quiet: Node, is_on: bool) -> None:
    switch(quiet, is_on=is_on)
    quiet.pass_time(until_tick(quiet))
    asked = quiet.send(request(wanted("read", 0), max_wait_ms=LONG_MS), BY_NAME)
    quiet.pass_time(1000)
    quiet.topic("new")
    quiet.pass_time(0)
    assert len(asked.answers) == is_on
    quiet.pass_time(LONG_MS)
    assert len(asked.answers) == 1


def test_a_record_of_another_topic_ends_the_idle_time_but_no_wait(quiet: Node) -> None:
    asked = quiet.send(request(wanted("read", 0), max_wait_ms=10 * LONG_MS), BY_NAME)
    quiet.produce("other", b"a")
    assert not quiet.services.replicas.idle.is_idle
    assert waits(quiet, LONG_MS)
    assert not asked.answers


@pytest.mark.parametrize("is_on", [True, False])
def test_offset_commits_end_the_long_waits_once_and_a_little_later(quiet: Node, is_on: bool) -> None:
    quiet.services.groups.ensure_topic()
    quiet.pass_time(2 * IDLE_AFTER_MS)
    quiet.pass_time(until_tick(quiet))
    switch(quiet, is_on=is_on)
    asked = quiet.send(request(wanted("read", 0), max_wait_ms=LONG_MS), BY_NAME)
    topic = OffsetCommitRequestTopic(name="read", partitions=[OffsetCommitRequestPartition()])
    for group in "ab":
        quiet.ask(OffsetCommitRequest(group_id=group, topics=[topic]), 8)
        quiet.pass_time(SHORT_WAIT_MS // 4)
    assert not asked.answers
    quiet.pass_time(SHORT_WAIT_MS // 2)
    assert len(asked.answers) == is_on
    assert waits(quiet, LONG_MS)


def test_fetch_with_min_bytes_above_one_keeps_its_long_wait(quiet: Node) -> None:
    quiet.topic("new")
    assert waits(quiet, LONG_MS, min_bytes=2)


def test_a_follower_asks_for_the_shortened_wait() -> None:
    """Its leader may be Apache Kafka, which shortens nothing."""
    world = World()
    world.fetcher.wait_ms = lambda configured_ms: configured_ms // 10
    world.follow(0)
    assert world.asked[0][0].max_wait_ms == 50
