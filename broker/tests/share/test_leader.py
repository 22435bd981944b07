"""Tests of `ShareLeader`, which loads a share partition's state, when its coordinator fails or its leadership ends midway.

A share partition is a topic partition as one share group consumes it (KIP-932). Its leader reads the delivery state from the
share coordinator through a persister, which is a mock here. A read fences all leaders of earlier epochs. So a leader in a later
epoch first asks for a summary, which names the last leader's epoch, then reads in that epoch to check the state against its log,
and only then reads in its own.
"""

from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest
from tinykraft.config.groups import GroupConfig
from tinykraft.share import leader as share_leader
from tinykraft.share.ports import NO_STATE, UNSET, ShareState
from tinykraft_wire.protocol.errors import ErrorCode

from ..replication.node import Node, batch
from .stage import KEY

STORED = ShareState(state_epoch=1, leader_epoch=0, start_offset=0, delivery_complete_count=0, batches=())
LOST = ("NOT_LEADER_OR_FOLLOWER", "the share partition has another leader, or the group was moved")  # (error name, message)


class Loading:
    """A leader that has asked for its state. The test responds in place of the share coordinator."""

    def __init__(self, leader_epoch: int = 0, **settings: str) -> None:
        self.node, self.persister, self.closed = Node(), Mock(), []
        self.node.create(leader_epoch=leader_epoch)
        self.partition = self.node.replicas.find("t", 0)
        shared = share_leader.Node(
            self.node.clock, self.persister, Mock(add=list), self.node.logs.cached_reads, self.closed.append, Mock()
        )
        config = GroupConfig(self.node.config, {f"share.{name.replace('_', '.')}": value for name, value in settings.items()})
        self.leader = share_leader.ShareLeader(KEY, self.partition, config, shared)
        self.leader.load()

    def respond(self, method: str, *outcome: Any) -> tuple[Any, ...]:
        """Completes the only open call, which must be of this method, and returns its other arguments."""
        ((name, (*arguments, done), _),) = self.persister.method_calls
        assert name == method
        self.persister.reset_mock()
        done(*outcome)
        return tuple(arguments)

    def summarize(self, last_leader_epoch: int) -> None:
        """Respond to the request for a summary, with the epoch of the last leader. `KEY[1:]` is (topic id, partition)."""
        self.respond("summarize", {KEY[1:]: (ErrorCode.NONE, STORED._replace(leader_epoch=last_leader_epoch))})

    def lose_leadership(self) -> None:
        self.partition.follow(replace(self.partition.image, leader=2, leader_epoch=9))

    def assert_closed(self, error: tuple[str, str] | None = None) -> None:
        """Assert that the leader has closed once, with this (error name, message), and has no call to the persister open."""
        found = self.leader.error and (self.leader.error.code.name, self.leader.error.message)
        assert (self.closed, found, self.leader.is_ready, self.persister.method_calls) == ([self.leader], error, False, [])


@pytest.mark.parametrize(
    ("code", "error"),
    [
        ("FENCED_LEADER_EPOCH", LOST),
        ("FENCED_STATE_EPOCH", LOST),
        (
            "UNKNOWN_TOPIC_OR_PARTITION",
            ("UNKNOWN_TOPIC_OR_PARTITION", f"the share coordinator of {KEY} answered UNKNOWN_TOPIC_OR_PARTITION"),
        ),
        ("INVALID_REQUEST", ("UNKNOWN_SERVER_ERROR", "the share group was never assigned t-0: join it first")),
        ("CORRUPT_MESSAGE", ("UNKNOWN_SERVER_ERROR", "the share coordinator answered CORRUPT_MESSAGE")),
    ],
)
def test_a_failed_load_gives_an_error_that_clients_know(
    code: str, error: tuple[str, str], caplog: pytest.LogCaptureFixture
) -> None:
    stage = Loading()
    stage.respond("read", ErrorCode[code], NO_STATE)
    stage.assert_closed(error)
    assert caplog.messages == ([f"the share coordinator of {KEY} answered {code}"] if code == "CORRUPT_MESSAGE" else [])


def test_a_coordinator_that_is_away_is_asked_again_after_half_a_second() -> None:
    stage = Loading()
    stage.respond("read", ErrorCode.COORDINATOR_NOT_AVAILABLE, NO_STATE)
    stage.node.settle(499)
    assert (stage.persister.method_calls, stage.leader.is_ready) == ([], False)
    stage.node.settle(1)
    assert stage.respond("read", ErrorCode.NONE, STORED) == (KEY, 0)
    assert stage.leader.is_ready


def test_loaded_state_stays_in_use_while_the_coordinator_is_unavailable() -> None:
    stage = Loading()
    stage.respond("read", ErrorCode.NONE, STORED)
    stage.leader.load()
    assert not stage.leader.is_ready
    stage.respond("read", ErrorCode.COORDINATOR_NOT_AVAILABLE, NO_STATE)
    assert stage.leader.is_ready


def test_an_acknowledgement_before_the_load_is_refused() -> None:
    errors: list[Any] = []
    Loading().leader.acknowledge("a", [], errors.append)
    assert [(error.code, error.message) for error in errors] == [
        (ErrorCode.INVALID_RECORD_STATE, "this leader has not given out any record yet")
    ]


@pytest.mark.parametrize(
    ("code", "state"), [(ErrorCode.NONE, STORED._replace(start_offset=UNSET)), (ErrorCode.COORDINATOR_NOT_AVAILABLE, NO_STATE)]
)
def test_a_former_leader_neither_chooses_a_start_offset_nor_asks_again(code: ErrorCode, state: ShareState) -> None:
    stage = Loading()
    stage.lose_leadership()
    stage.respond("read", code, state)
    stage.node.settle()
    stage.assert_closed()


def test_a_response_after_the_close_loads_nothing() -> None:
    stage = Loading()
    stage.leader.close()
    stage.respond("read", ErrorCode.NONE, STORED)
    stage.assert_closed()
    assert stage.leader.state is None


def test_a_log_that_cannot_be_searched_for_the_first_offset_gives_its_error() -> None:
    stage = Loading(auto_offset_reset="by_duration:PT1H")
    stage.node.replicas.append(stage.partition, batch(), 1)
    stage.node.storage.fail_reads(stage.partition.log.active.log.path)
    stage.respond("read", ErrorCode.NONE, STORED._replace(start_offset=UNSET))
    stage.node.settle()
    assert (stage.leader.error.code, stage.persister.method_calls) == (ErrorCode.KAFKA_STORAGE_ERROR, [])


def test_a_new_leader_reads_in_its_own_epoch_if_the_last_one_was_fenced_already() -> None:
    stage = Loading(leader_epoch=5)
    stage.summarize(last_leader_epoch=3)
    assert stage.respond("read", ErrorCode.FENCED_LEADER_EPOCH, NO_STATE) == (KEY, 3)
    assert stage.respond("read", ErrorCode.NONE, STORED) == (KEY, 5)
    assert stage.leader.is_ready


def test_an_error_in_the_check_of_the_last_leaders_state_ends_the_load() -> None:
    stage = Loading(leader_epoch=5)
    stage.summarize(last_leader_epoch=3)
    stage.respond("read", ErrorCode.FENCED_STATE_EPOCH, NO_STATE)
    stage.assert_closed(LOST)


def test_a_leader_that_is_replaced_during_its_load_fences_nobody() -> None:
    stage = Loading(leader_epoch=5)
    stage.summarize(last_leader_epoch=3)
    stage.lose_leadership()
    stage.respond("read", ErrorCode.NONE, STORED)
    stage.assert_closed()
