"""Tests of `Misfits`, which logs misconfigured quorums (wrong cluster id, duplicate node id) once each, with advice.

`Misfits` belongs to node 1. `observe_response(peer, error)` gives it a peer's response; a negative peer id is a bootstrap server.
`told_of_leader(peer, leader_id)` says whom a peer names as the leader, and `leads` whether node 1 really leads.
`withholds_vote(awaited, now_ms)` says that node 1, which started on an empty disk, cannot vote until it knows the logs of those
voters.
"""

import pytest
from tinykraft.raft.misfits import TAKEN_FOR_LEADER_MS, Misfits
from tinykraft_wire.protocol.errors import ErrorCode

ADDRESSES = {2: ("b", 9093), 3: ("c", 9093)}


@pytest.fixture
def misfits() -> Misfits:
    return Misfits(1, ADDRESSES)


def test_repeated_rejection_is_logged_once_until_it_clears(misfits: Misfits, caplog: pytest.LogCaptureFixture) -> None:
    for code in (ErrorCode.INVALID_VOTER_KEY, ErrorCode.INVALID_VOTER_KEY, ErrorCode.NONE, ErrorCode.INVALID_VOTER_KEY):
        misfits.observe_response(2, code)
    misfits.observe_response(3, ErrorCode.INCONSISTENT_CLUSTER_ID)
    advice = "it has another node.id; correct the address in controller.quorum.voters"
    assert caplog.messages[:2] == [f"node 2 at b:9093 responded with INVALID_VOTER_KEY: {advice}"] * 2
    assert caplog.messages[2].startswith(
        "node 3 at c:9093 responded with INCONSISTENT_CLUSTER_ID: it belongs to another cluster; "
    )
    assert len(caplog.messages) == 3


def test_ordinary_errors_are_not_logged(misfits: Misfits, caplog: pytest.LogCaptureFixture) -> None:
    for code in (ErrorCode.NONE, ErrorCode.FENCED_LEADER_EPOCH, ErrorCode.NOT_LEADER_OR_FOLLOWER):
        misfits.observe_response(2, code)
    assert caplog.messages == []


def test_duplicate_node_id_is_logged_when_peers_keep_naming_this_node_as_leader(
    misfits: Misfits, caplog: pytest.LogCaptureFixture
) -> None:
    for now_ms in (0, TAKEN_FOR_LEADER_MS - 1, TAKEN_FOR_LEADER_MS, 2 * TAKEN_FOR_LEADER_MS):
        misfits.told_of_leader(3, 1, leads=False, now_ms=now_ms)
        assert len(caplog.messages) == int(now_ms >= TAKEN_FOR_LEADER_MS)
    message = "node 3 at c:9093 follows another node with node.id=1, which is also the id of this node; "
    assert caplog.messages == [message + "give this one an id of its own"]


@pytest.mark.parametrize(("leader_id", "leads"), [(1, True), (2, False), (-1, False)])
def test_duplicate_node_id_is_not_logged_if_the_node_leads_or_the_leader_changes(
    misfits: Misfits, caplog: pytest.LogCaptureFixture, leader_id: int, leads: bool
) -> None:
    misfits.told_of_leader(3, 1, leads=False, now_ms=0)
    misfits.told_of_leader(2, leader_id, leads=leads, now_ms=5)
    misfits.told_of_leader(3, 1, leads=False, now_ms=TAKEN_FOR_LEADER_MS)
    assert caplog.messages == []


@pytest.mark.parametrize(
    ("peer", "is_dynamic", "code", "advice"),
    [
        (
            9,
            False,
            "INCONSISTENT_VOTER_SET",
            "its controller.quorum.voters does not name this node; make it the same on all nodes",
        ),
        (
            9,
            False,
            "INCONSISTENT_CLUSTER_ID",
            "it belongs to another cluster; give all nodes the same CLUSTER_ID, or name another node in controller.quorum.voters",
        ),
        (
            -2,
            False,
            "INCONSISTENT_CLUSTER_ID",
            "it belongs to another cluster; give all nodes the same CLUSTER_ID, or name another node in "
            "controller.quorum.bootstrap.servers",
        ),
        (
            0,
            True,
            "INVALID_VOTER_KEY",
            "it has another node.id or directory than the voter; if it has lost its disk, remove the voter and add it again "
            "with `tinykraft metadata-quorum`",
        ),
    ],
)
def test_the_advice_fits_the_kind_of_quorum(
    misfits: Misfits, caplog: pytest.LogCaptureFixture, peer: int, is_dynamic: bool, code: str, advice: str
) -> None:
    misfits.observe_response(peer, ErrorCode[code], is_dynamic=is_dynamic)
    name = "the bootstrap server" if peer < 0 else f"node {peer}"
    assert caplog.messages == [f"{name} responded with {code}: {advice}"]


def test_a_withheld_vote_is_logged_after_three_seconds_and_again_for_other_voters(
    misfits: Misfits, caplog: pytest.LogCaptureFixture
) -> None:
    # `lines` is the number of log lines so far.
    for awaited, now_ms, lines in (
        ([2], 100, 0),
        ([2], 3099, 0),
        ([2, 3], 3100, 1),
        ([2, 3], 9000, 1),
        ([], 9000, 1),
        ([3], 9000, 2),
    ):
        misfits.withholds_vote(awaited, now_ms)
        assert len(caplog.messages) == lines
    assert caplog.messages[0] == (
        "node 1 started on an empty directory in a cluster that has metadata, and does not vote yet: node 2 or 3 may have "
        "committed metadata that the running voters lack. Start it; if its disk is lost too, on an empty directory"
    )
