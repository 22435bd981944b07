"""Tests of several Raft voters on a simulated network, with the real server and client: elections, failover and snapshots.

`Quorum(size, seed)` has that many voters. Reading its `leader` runs the simulation until all running nodes agree on one, `up`
lists the running nodes, and `wires.part(a, b)` cuts the network from a to b. `node_down(id)` is the failure detector's report
that a node is dead.

`answers` maps each appended value to the error code of its response, `listener.values` has the committed values, `listener.heard`
describes each callback (a commit as "values @last offset"), and `failures` has the disk errors that would stop the node.
"""

import errno
import logging
import random
from unittest.mock import Mock

import pytest
from repeats import soak_after
from tinykraft.client import ClientConnection
from tinykraft.log.file_names import DELETED
from tinykraft.raft.messages import EpochEnd
from tinykraft.raft.roles import Role
from tinykraft.raft.settings import QuorumSettings
from tinykraft.storage.simulated import SimulatedStorage
from tinykraft_wire.client.exchange import Outcome
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.describe_quorum import DescribeQuorumRequest, PartitionData, TopicData
from tinykraft_wire.protocol.messages.fetch_snapshot import FetchSnapshotRequest
from tinykraft_wire.protocol.messages.vote import PartitionData as Ballot
from tinykraft_wire.protocol.messages.vote import TopicData as Ballots
from tinykraft_wire.protocol.messages.vote import VoteRequest

from .quorum import CLUSTER_ID, DIRECTORY, PORT, Quorum, Voter


def ask(quorum: Quorum, target: Voter, request: Request) -> Outcome:
    """Send a request to `target` over a new connection, and return the outcome."""
    found: list[Outcome] = []
    other = quorum.followers()[0] if quorum.leader is target else quorum.leader
    connection = ClientConnection(other.network, other.clock, target.host, PORT, "test")
    connection.submit(request, 5000, found.append)
    quorum.settle(3000)
    connection.close()
    (outcome,) = found
    return outcome


@pytest.mark.ci
def test_three_voters_agree_soon_on_a_leader() -> None:
    for seed in range(20):
        quorum = Quorum(3, seed)
        quorum.start()
        quorum.settle(400)
        leader = quorum.leader
        assert quorum.clock.now_ms <= 500, f"seed {seed}"
        assert {node.driver.epoch for node in quorum.up} == {leader.driver.epoch}


def test_acknowledged_records_reach_all_nodes() -> None:
    quorum = Quorum(3)
    quorum.start()
    leader = quorum.leader
    for number in range(10):
        leader.append(f"{number}")
    quorum.settle(200)
    assert leader.answers == dict.fromkeys(map(str, range(10)), ErrorCode.NONE)
    for node in quorum.up:
        assert node.listener.values == [str(number).encode() for number in range(10)]
        assert node.driver.high_watermark == leader.log.log_end_offset


def test_a_commit_takes_two_round_trips_and_a_listener_of_a_follower_one_more() -> None:
    quorum = Quorum(3)
    quorum.wires.delay_ms_max = 1
    quorum.start()
    leader = quorum.leader
    quorum.settle(1000)
    leader.append("a")
    quorum.settle(15)
    assert leader.answers == {"a": ErrorCode.NONE}
    quorum.settle(10)
    assert all(node.listener.values == [b"a"] for node in quorum.up)


def test_thousands_of_decisions_share_fsyncs() -> None:
    quorum = Quorum(3)
    quorum.start()
    leader = quorum.leader
    fsyncs = []
    real = leader.storage.fsync_soon

    def counted(*arguments: object, **more: object) -> None:
        fsyncs.append(arguments)
        real(*arguments, **more)  # type: ignore[arg-type]

    leader.storage.fsync_soon = counted  # type: ignore[method-assign,assignment]
    for number in range(2000):
        leader.append(f"{number}")
    quorum.settle(500)
    assert len(leader.answers) == 2000
    assert len(fsyncs) < 10


def test_without_a_majority_nothing_is_answered_and_the_leader_gives_up() -> None:
    quorum = Quorum(3)
    quorum.start()
    leader = quorum.leader
    for node in quorum.followers():
        node.kill()
    leader.append("a")
    quorum.settle(2500)
    assert leader.driver.is_leader
    assert leader.answers == {}
    quorum.settle(1500)
    assert not leader.driver.is_leader
    assert leader.answers == {"a": ErrorCode.NOT_CONTROLLER}
    assert leader.listener.heard[-1].startswith("nobody leads")


@pytest.mark.ci
@pytest.mark.parametrize("seed", soak_after(3, range(10)))
def test_a_dead_leader_is_replaced_and_nothing_answered_is_lost(seed: int) -> None:
    quorum = Quorum(3, seed)
    quorum.start()
    dead = quorum.leader
    dead.append("a")
    quorum.settle(200)
    dead.append("b")
    dead.kill(seed, "torn")
    began = quorum.clock.now_ms
    leader = quorum.leader
    assert quorum.clock.now_ms - began < 4500
    leader.append("c")
    quorum.settle(200)
    dead.open()
    dead.driver.start()
    quorum.settle(1000)
    assert quorum.leader is leader
    for node in quorum.up:
        assert node.listener.values == leader.listener.values
        assert node.listener.values[0] == b"a" and node.listener.values[-1] == b"c"


@pytest.mark.ci
@pytest.mark.parametrize("seed", soak_after(6, range(20)))
def test_failure_detection_makes_failover_fast(seed: int) -> None:
    quorum = Quorum(3, seed)
    quorum.start()
    dead = quorum.leader
    quorum.settle(200)
    dead.kill()
    for node in quorum.up:
        quorum.settle(random.Random(seed).randrange(60))
        node.driver.node_down(dead.node_id)
    began = quorum.clock.now_ms
    assert quorum.leader is not dead
    assert quorum.clock.now_ms - began <= 400


def test_false_failure_report_does_not_depose_the_leader() -> None:
    quorum = Quorum(3)
    quorum.start()
    leader, epoch = quorum.leader, quorum.leader.driver.epoch
    for _ in range(5):
        for node in quorum.followers():
            node.driver.node_down(leader.node_id)
            quorum.settle(500)
    assert quorum.leader is leader
    assert leader.driver.epoch == epoch


def test_leader_that_stops_cleanly_is_replaced_quickly() -> None:
    quorum = Quorum(3)
    quorum.start()
    old = quorum.leader
    old.append("a")
    quorum.settle(100)
    old.stop()
    began = quorum.clock.now_ms
    leader = quorum.leader
    assert quorum.clock.now_ms - began <= 400
    assert leader.listener.values == [b"a"]


def test_a_leader_that_restarts_is_replaced_or_elected_anew_at_once() -> None:
    quorum = Quorum(3)
    quorum.start()
    old, epoch = quorum.leader, quorum.leader.driver.epoch
    quorum.settle(100)
    old.crash()
    old.driver.start()
    began = quorum.clock.now_ms
    assert quorum.leader.driver.epoch > epoch
    assert quorum.clock.now_ms - began <= 600


def test_old_leader_truncates_records_that_the_new_leader_lacks() -> None:
    quorum = Quorum(3)
    quorum.start()
    old = quorum.leader
    old.append("a")
    quorum.settle(200)
    for node in quorum.followers():
        quorum.wires.part(old.host, node.host)
        quorum.wires.part(node.host, old.host)
    old.append("lost")
    old.append("lost, too")
    quorum.settle(6000)
    leader = next(node for node in quorum.up if node.driver.is_leader)
    leader.append("b")
    quorum.settle(500)
    quorum.wires.heal()
    quorum.settle(4000)
    assert quorum.leader is leader
    assert old.answers == {"a": ErrorCode.NONE, "lost": ErrorCode.NOT_CONTROLLER, "lost, too": ErrorCode.NOT_CONTROLLER}
    assert old.listener.values == leader.listener.values == [b"a", b"b"]
    assert old.log.epochs.entries == leader.log.epochs.entries


@pytest.mark.ci
def test_an_observer_follows_and_has_no_vote() -> None:
    quorum = Quorum(3, observers=1)
    observer = quorum.nodes[4]
    quorum.start()
    leader = quorum.leader
    leader.append("a")
    quorum.settle(500)
    assert observer.listener.values == [b"a"]
    assert observer.driver.core.role is Role.FOLLOWER
    leader.kill()
    quorum.settle(8000)
    assert quorum.leader is not leader
    quorum.leader.append("b")
    quorum.settle(3000)
    assert observer.listener.values == [b"a", b"b"]


# Settings for frequent snapshots, after which the log before them is deleted.
SMALL = QuorumSettings(snapshot_bytes=2000, retention_bytes=0)


def test_snapshots_are_made_and_a_node_starts_from_one() -> None:
    quorum = Quorum(1, settings=SMALL)
    (node,) = quorum.nodes.values()
    node.lead()
    for number in range(100):
        node.append(f"value {number}")
        node.settle(10)
    snapshot = node.driver.quorum_log.snapshots.latest
    assert snapshot is not None
    assert snapshot.end_offset > 50
    assert node.log.log_start_offset > 0
    before = list(node.listener.values)
    node.crash()
    node.lead()
    assert node.listener.heard[0].startswith("snapshot of")
    assert node.listener.values == before


def test_old_metadata_that_cannot_be_dropped_now_is_dropped_later(monkeypatch: pytest.MonkeyPatch) -> None:
    """Deleting a segment begins with a rename, which can fail on a full disk."""
    quorum = Quorum(1, settings=SMALL)
    (node,) = quorum.nodes.values()
    refused: list[str] = []

    def refuse(source: str, target: str) -> None:
        if target.endswith(DELETED):
            refused.append(source)
            raise OSError(errno.ENOSPC, "no room for the name", target)
        SimulatedStorage.rename(node.storage, source, target)

    def write() -> None:
        node.log.roll(node.clock.wall_ms())
        for number in range(100):
            node.append(f"value {number}")
            node.settle(10)

    node.lead()
    with monkeypatch.context() as patch:
        patch.setattr(node.storage, "rename", refuse)
        write()
    assert refused
    assert len(node.log.segments) == 2
    write()
    assert len(node.log.segments) == 1
    assert node.failures == []


@pytest.mark.ci
def test_a_follower_that_is_far_behind_begins_with_a_snapshot() -> None:
    quorum = Quorum(3, settings=SMALL)
    quorum.start()
    leader = quorum.leader
    far = quorum.followers()[0]
    far.kill()
    for number in range(150):
        leader.append(f"value {number}")
        quorum.settle(10)
    assert leader.log.log_start_offset > 50
    far.open()
    far.driver.start()
    quorum.settle(2000)
    assert any(text.startswith("snapshot of") for text in far.listener.heard)
    assert far.listener.values == leader.listener.values
    assert far.log.log_start_offset >= 50
    far.crash()
    far.driver.start()
    quorum.settle(2000)
    assert far.listener.values == leader.listener.values
    assert far.failures == []


def test_describe_quorum_reports_voters_and_observers() -> None:
    quorum = Quorum(3, observers=1)
    quorum.start()
    leader = quorum.leader
    leader.append("a")
    quorum.settle(1000)
    request = DescribeQuorumRequest(topics=[TopicData(topic_name="__cluster_metadata", partitions=[PartitionData()])])
    outcome = ask(quorum, leader, request)
    (data,) = outcome.topics[0].partitions  # type: ignore[union-attr]
    assert (data.error_code, data.leader_id, data.leader_epoch) == (0, leader.node_id, leader.driver.epoch)
    assert data.high_watermark == 2
    assert [(replica.replica_id, replica.log_end_offset) for replica in data.current_voters] == [(1, 2), (2, 2), (3, 2)]
    assert [(replica.replica_id, replica.log_end_offset) for replica in data.observers] == [(4, 2)]
    assert all(abs(replica.last_caught_up_timestamp - leader.clock.wall_ms()) < 5000 for replica in data.current_voters)
    assert [(node.node_id, node.listeners[0].host) for node in outcome.nodes] == [(n, f"node-{n}") for n in (1, 2, 3)]  # type: ignore[union-attr]
    follower = quorum.followers()[0]
    (data,) = ask(quorum, follower, request).topics[0].partitions  # type: ignore[union-attr]
    assert (data.error_code, data.leader_id) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, leader.node_id)


@pytest.mark.parametrize(
    ("cluster", "voter", "candidate", "code", "place"),
    [
        ("another", -1, 2, ErrorCode.INCONSISTENT_CLUSTER_ID, "request"),
        (CLUSTER_ID, 9, 2, ErrorCode.INVALID_VOTER_KEY, "request"),
        (CLUSTER_ID, -1, 9, ErrorCode.INCONSISTENT_VOTER_SET, "partition"),
        (None, -1, 2, ErrorCode.FENCED_LEADER_EPOCH, "partition"),
    ],
)
def test_vote_with_a_wrong_cluster_voter_or_epoch_is_rejected(
    cluster: str | None, voter: int, candidate: int, code: ErrorCode, place: str
) -> None:
    # `voter` is the addressee's id (-1 for any), and `place` is where the response carries the error.
    quorum = Quorum(3)
    quorum.start()
    target = quorum.nodes[1]
    epoch = quorum.leader.driver.epoch
    ballot = Ballot(
        replica_epoch=epoch - 1 if candidate == 2 else epoch + 50,
        replica_id=candidate,
        last_offset_epoch=0,
        pre_vote=candidate == 2,
    )
    request = VoteRequest(
        cluster_id=cluster, voter_id=voter, topics=[Ballots(topic_name="__cluster_metadata", partitions=[ballot])]
    )
    outcome = ask(quorum, target, request)
    if place == "request":
        assert outcome.error_code == code  # type: ignore[union-attr]
    else:
        assert outcome.topics[0].partitions[0].error_code == code  # type: ignore[union-attr]
    assert target.driver.epoch == epoch


def test_fetch_of_a_missing_or_foreign_snapshot_is_rejected() -> None:
    quorum = Quorum(3)
    quorum.start()
    leader = quorum.leader
    wire = leader.driver.wire
    request = wire.snapshot_request(EpochEnd(1, 5), leader.driver.epoch, 0, 100)
    assert isinstance(request, FetchSnapshotRequest)
    outcome = ask(quorum, leader, request)
    assert outcome.topics[0].partitions[0].error_code == ErrorCode.SNAPSHOT_NOT_FOUND  # type: ignore[union-attr]
    foreign = ask(quorum, leader, FetchSnapshotRequest(cluster_id="another"))
    assert foreign.error_code == ErrorCode.INCONSISTENT_CLUSTER_ID  # type: ignore[union-attr]


@pytest.mark.full
@pytest.mark.parametrize("seed", soak_after(2, range(6)))
def test_acknowledged_records_survive_random_crashes(seed: int) -> None:
    """At most one machine at a time loses what was not fsynced; any number of processes die."""
    quorum = Quorum(3, seed, SMALL)
    quorum.start()
    rng = random.Random(seed)
    responded: list[str] = []
    for number in range(60):
        for node in quorum.up:
            if node.driver.is_leader:
                node.append(f"{number}")
        quorum.settle(rng.randrange(300))
        if rng.random() < 0.4:
            victim = quorum.nodes[rng.choice(quorum.ids)]
            if victim.up:
                responded += [name for name, code in victim.answers.items() if code is ErrorCode.NONE]
                victim.answers.clear()
                victim.kill(rng.randrange(1000), rng.choice(("process", "torn")))
                for node in quorum.up:
                    if rng.random() < 0.7:
                        node.driver.node_down(victim.node_id)
                quorum.settle(rng.randrange(1500))
                victim.open()
                victim.driver.start()
                quorum.settle(rng.randrange(100))
    leader = quorum.leader
    leader.append("end")
    quorum.settle(3000)
    for node in quorum.up:
        responded += [name for name, code in node.answers.items() if code is ErrorCode.NONE]
        assert node.listener.values == leader.listener.values
        assert node.failures == []
    values = [value.decode() for value in leader.listener.values]
    assert set(responded) <= set(values)
    assert len(responded) > 15
    assert len(values) == len(set(values))


def test_cluster_id_mismatch_is_logged_with_advice(caplog: pytest.LogCaptureFixture) -> None:
    quorum = Quorum(3)
    stranger = quorum.nodes[3]
    stranger.driver.wire.cluster_id = "another"
    quorum.start()
    quorum.settle(5000)
    leader, *rest = sorted((node for node in quorum.up if node is not stranger), key=lambda node: not node.driver.is_leader)
    assert leader.driver.is_leader and rest[0].driver.leader_id == leader.node_id
    assert stranger.driver.leader_id == -1
    texts = [record.getMessage() for record in caplog.records if record.levelname == "ERROR"]
    wrong = [text for text in texts if "INCONSISTENT_CLUSTER_ID: it belongs to another cluster" in text]
    assert any(text.startswith("node 3 at node-3:9093") for text in wrong)
    assert len(wrong) <= 4, "the error must be logged once per peer, not for every request"


def test_voter_with_a_wrong_node_id_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    for seed in range(4):  # With some seeds another node becomes the leader, and contacts node 1.
        quorum = Quorum(3, seed)
        wire = quorum.nodes[1].driver.wire
        wire._node_id, wire._addresses = 9, {**wire._addresses, 9: ("node-1", PORT)}  # node 1 now takes itself for node 9
        quorum.start()
        quorum.settle(2000)
    assert any("INVALID_VOTER_KEY: it has another node.id" in record.getMessage() for record in caplog.records)


def test_listener_may_call_the_driver_from_its_callback() -> None:
    quorum = Quorum(3)
    quorum.start()
    leader = quorum.leader
    follower = quorum.followers()[0]
    probed = []

    def probe(values: object, last_offset: int) -> None:
        follower.driver.node_down(leader.node_id)
        probed.append(last_offset)

    follower.listener.handle_commit = probe  # type: ignore[method-assign]
    leader.append("a")
    quorum.settle(100)
    assert probed
    assert follower.driver.core.next_deadline() is not None
    quorum.settle(500)
    assert quorum.leader is leader


@pytest.mark.full
def test_leader_with_a_full_disk_hands_over_to_another() -> None:
    """The quorum keeps committing, and the old leader catches up once it has space."""
    for seed in range(10):
        quorum = Quorum(3, seed)
        quorum.start()
        full = quorum.leader
        quorum.settle(1000)
        full.storage.capacity_bytes = full.storage.used_bytes
        with pytest.raises(KafkaError) as caught:
            full.append("refused")
        assert caught.value.code is ErrorCode.KAFKA_STORAGE_ERROR
        quorum.settle(2000)
        leading = [node for node in quorum.up if node.driver.is_leader]
        assert len(leading) == 1 and leading[0] is not full, f"seed {seed}"
        leading[0].append("decided")
        quorum.settle(1000)
        assert leading[0].answers == {"decided": ErrorCode.NONE}
        full.storage.capacity_bytes = None
        quorum.settle(5000)
        assert [node.listener.values for node in quorum.up] == [[b"decided"]] * 3
        assert quorum.leader is leading[0]
        assert full.failures == []


def started(size: int = 3) -> Quorum:
    quorum = Quorum(size)
    quorum.start()
    quorum.settle(500)
    return quorum


def test_each_node_reports_the_addresses_of_the_others_and_logs_its_role(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "tinykraft.raft")
    quorum = started()
    leader, epoch = quorum.leader.node_id, quorum.leader.driver.epoch
    assert quorum.nodes[1].addresses == {2: ("node-2", PORT), 3: ("node-3", PORT)}
    assert set(caplog.messages) == {
        f"node {leader} became the leader of the quorum in epoch {epoch}",
        *(f"node {node.node_id} became a follower of node {leader} in quorum epoch {epoch}" for node in quorum.followers()),
    }


def test_a_follower_that_cannot_store_records_fetches_them_again_only_after_a_backoff(caplog: pytest.LogCaptureFixture) -> None:
    quorum = started()
    full = quorum.followers()[0]
    full.storage.capacity_bytes = full.storage.used_bytes
    quorum.leader.append("a")
    quorum.settle(1500)
    line = f"failed to apply the leader's response to the metadata log: {DIRECTORY}: no space left on the simulated disk"
    assert caplog.messages == [line] * 2
    full.storage.capacity_bytes = None
    quorum.settle(1000)
    assert (full.listener.values, full.failures) == ([b"a"], [])


def test_a_leader_that_cannot_append_says_why_it_resigns(caplog: pytest.LogCaptureFixture) -> None:
    leader = started().leader
    leader.storage.capacity_bytes = leader.storage.used_bytes
    with pytest.raises(KafkaError) as refusal:
        leader.append("a")
    assert caplog.messages == [f"node {leader.node_id} resigns as the leader of the quorum: {refusal.value}"]


@pytest.mark.parametrize("is_leader_up", [True, False])
def test_follower_relays_describe_quorum_to_the_leader(is_leader_up: bool) -> None:
    quorum = started()
    leader, follower, context = quorum.leader, quorum.followers()[0], Mock(api_version=2)
    if not is_leader_up:
        leader.kill()
    request = DescribeQuorumRequest(topics=[TopicData(topic_name="__cluster_metadata", partitions=[PartitionData()])])
    follower.driver.handle_describe_quorum(request, context, relay=True)
    quorum.settle(200)
    ((response,),) = [call.args for call in context.respond.call_args_list]
    if is_leader_up:
        (data,) = response.topics[0].partitions
        assert (data.error_code, data.leader_id, len(data.current_voters)) == (ErrorCode.NONE, leader.node_id, 3)
    else:
        assert response.error_code == ErrorCode.REQUEST_TIMED_OUT
        assert leader.host in response.error_message
