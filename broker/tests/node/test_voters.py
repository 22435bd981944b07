"""Tests of dynamic quorums (KIP-853) with whole simulated nodes: adding and removing voters, lost disks and new addresses.

A voter is identified by its node id and the id of its data directory, so a node that has lost its disk is no longer the same
voter. In a static quorum (`kraft.version` 0) the voters come from the settings, in a dynamic one from the metadata log. To
"found" a cluster is to start a new one on an empty directory. A "copy" is a data directory that was copied to run elsewhere.

`Nodes(1, 2, 3)` starts these voters. Its `start` waits until the given nodes serve, `run(ms)` lets time pass, `ask(node_id,
request)` returns a response, and `controller` is the id of the quorum's leader. `nodes[id]` is a machine, whose disk survives
`kill`; its `fatal` lists the errors that stopped the node, and `broker.driver` is its Raft node. The fixture `machine` is a
single such machine.
"""

import contextlib
import json
import random
from base64 import b64decode
from typing import Any
from unittest.mock import Mock
from uuid import UUID

import pytest
from repeats import soak_after
from tinykraft.config.broker import BrokerConfig, Endpoint
from tinykraft.config.sources import SHIPPED
from tinykraft.log.log_manager import METADATA_TOPIC
from tinykraft.log.properties import DirectoryError, MetaProperties
from tinykraft.node.voters import check_may_found, format_voter, write_initial_voters
from tinykraft.raft.kraft_version import voter_sets
from tinykraft.raft.snapshots import control_batch
from tinykraft.raft.voter_set import Voter, VoterSet
from tinykraft.storage.simulated import SimulatedStorage
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages import begin_quorum_epoch as begin
from tinykraft_wire.protocol.messages import vote
from tinykraft_wire.protocol.messages.add_raft_voter import AddRaftVoterRequest, Listener
from tinykraft_wire.protocol.messages.raft_records import KRaftVersionRecord
from tinykraft_wire.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest
from tinykraft_wire.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest, UpgradeType
from tinykraft_wire.protocol.messages.update_raft_voter import KRaftVersionFeature, UpdateRaftVoterRequest

from .machines import CLUSTER_ID, Machine, Machines

METADATA = "/data/__cluster_metadata-0"
FIRST_SNAPSHOT = f"{METADATA}/{0:020}-{0:010}.checkpoint"
ALL = range(1, 7)
DYNAMIC = {"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": ",".join(f"b{node_id}:9093" for node_id in ALL)}
AUTO_JOIN = {"controller.quorum.auto.join.enable": "true"}
# Settings for a snapshot every second, after which the log before it is deleted.
SNAPSHOTS = {"metadata.log.max.snapshot.interval.ms": "1000", "metadata.max.retention.bytes": "1"}
# What `kafka-storage.sh format --standalone` of Apache Kafka 4.3.1 wrote for node 1 at 127.0.0.1:41193.
KAFKA_SNAPSHOT = b64decode(
    "AAAAAAAAAAAAAACaAAAAAAIYdEAhACAAAAACAAABorc64yMAAAGitzrjI///////////////////AAAAAyoAAAAIAAAAAxYAAAAAAaK3OuKjAAAe"
    "AAACCAAAAAUKAAAAAQAAggEAAAQIAAAABm4AAAIAAAABsPnO3zzhTtm6BXPdjZ1vuQILQ09OVFJPTExFUgoxMjcuMC4wLjGg6QAAAAABAAAAAAAA"
    "AAAAAAADAAAAPwAAAAACQ/+gGwAgAAAAAAAAAaK3OuOHAAABorc644f//////////////////wAAAAEaAAAACAAAAAQGAAAAAA=="
)
KAFKA_DIRECTORY = UUID("b0f9cedf-3ce1-4ed9-ba05-73dd8d9d6fb9")

pytestmark = pytest.mark.ci


def first_voters(*ids: int) -> VoterSet:
    """Build the voter set with which the directories of a new quorum are formatted."""
    return VoterSet.of(
        Voter(node_id, UUID(int=1000 + node_id), (Endpoint("CONTROLLER", f"b{node_id}", 9093),)) for node_id in ids
    )


def outcome(response: Any) -> str:
    return f"{ErrorCode(response.error_code).name}: {response.error_message}"


class Nodes(Machines):
    """Six machines. The `voters` are formatted and started; without any, nodes 1 to 3 start as a static quorum."""

    def __init__(self, *voters: int, seed: int = 1, **settings: str) -> None:
        super().__init__(seed, **settings)
        self.machines = {node_id: Machine(self, node_id) for node_id in ALL}
        for node_id in ALL if voters else (4, 5, 6):
            self[node_id].settings = dict(DYNAMIC)
        for node_id in voters:
            format_voter(self[node_id].storage, "/data", CLUSTER_ID, node_id, first_voters(*voters))
        self.start(*voters)

    def directory(self, node_id: int) -> UUID:
        return self[node_id].broker.driver.core.directory_id

    def addition(self, node_id: int, **fields: object) -> AddRaftVoterRequest:
        listeners = [Listener(name="CONTROLLER", host=f"b{node_id}", port=9093)]
        usual = {"cluster_id": None, "voter_directory_id": self.directory(node_id), "listeners": listeners}
        return AddRaftVoterRequest(voter_id=node_id, **usual | {"timeout_ms": 10_000} | fields)

    def removal(self, node_id: int, directory: UUID | None = None) -> RemoveRaftVoterRequest:
        return RemoveRaftVoterRequest(cluster_id=None, voter_id=node_id, voter_directory_id=directory or self.directory(node_id))

    def add(self, node_id: int, **fields: object) -> ErrorCode:
        return ErrorCode(self.ask(self.up[-1].node_id, self.addition(node_id, **fields)).error_code)

    def remove(self, node_id: int, directory: UUID | None = None) -> ErrorCode:
        return ErrorCode(self.ask(self.up[-1].node_id, self.removal(node_id, directory)).error_code)

    def set_level(self, level: int, *, validate_only: bool = False) -> str | None:
        """Request this level of the feature `kraft.version`, and return the error message or None."""
        kind = UpgradeType.UPGRADE if level else UpgradeType.SAFE_DOWNGRADE
        update = FeatureUpdateKey(feature="kraft.version", max_version_level=level, upgrade_type=kind)
        return self.ask(
            self.up[0].node_id, UpdateFeaturesRequest(feature_updates=[update], validate_only=validate_only)
        ).error_message

    def wipe(self, node_id: int) -> None:
        """Kill a node and give it an empty disk."""
        self[node_id].kill()
        self[node_id].storage = SimulatedStorage(self[node_id].clock)

    def wait_for_voters(self, *ids: int) -> None:
        """Wait until all running nodes have committed these voters, with their present directories, and follow one of them."""
        expected = {node_id: self.directory(node_id) for node_id in ids}

        def agrees(machine: Machine) -> bool:
            core = machine.broker.driver.core
            found = {node_id: voter.directory_id for node_id, voter in core.voter_set.voters.items()}
            return found == expected and core.voters_are_committed and core.leader_id in ids and self[core.leader_id].up

        self.until(lambda: all(map(agrees, self.up)))
        self.run(500)
        assert not any(machine.fatal for machine in self.machines.values())


@pytest.mark.quick
@pytest.mark.parametrize("settings", [{}, SNAPSHOTS], ids=["log", "snapshots"])
def test_a_quorum_of_one_grows_and_loses_its_first_voter(settings: dict[str, str]) -> None:
    nodes = Nodes(1, **settings)
    for node_id in (2, 3):
        nodes.run(3000)
        nodes.start(node_id)
        assert nodes.add(node_id) is ErrorCode.NONE
    assert nodes.remove(1) is ErrorCode.NONE
    nodes.wait_for_voters(2, 3)
    nodes.run(3000)
    assert (nodes[2].broker.driver.log.log_start_offset > 0) == bool(settings)
    for machine in nodes.up:
        machine.kill()
    nodes.start(2, 3)
    nodes.wait_for_voters(2, 3)
    state = json.loads(nodes[2].storage.read(f"{METADATA}/quorum-state"))
    assert list(state) == ["leaderId", "leaderEpoch", "votedId", "votedDirectoryId", "data_version"]
    assert state["data_version"] == 1


def test_changes_that_are_refused_say_why() -> None:
    nodes = Nodes(1)
    nodes.start(2)
    unknown = UUID(int=500)
    first, second, stranger = Voter(1, nodes.directory(1)), Voter(2, nodes.directory(2)), Voter(2, unknown)
    voters = nodes[1].broker.driver.voter_set
    no_listener = "INVALID_REQUEST: a voter needs the listener CONTROLLER, with a host and a port"
    no_identity = "INVALID_REQUEST: a voter needs a node id of 0 or more, and a directory id"
    for request, expected in [
        (nodes.addition(1), f"DUPLICATE_VOTER: {first} is already a voter"),
        (
            nodes.addition(1, voter_directory_id=unknown),
            f"DUPLICATE_VOTER: {first} is already a voter; remove it before you add its new directory",
        ),
        (nodes.addition(2, cluster_id="another"), f"INCONSISTENT_CLUSTER_ID: the id of this cluster is {CLUSTER_ID}"),
        (nodes.addition(2, listeners=[]), no_listener),
        (nodes.addition(2, listeners=[Listener(name="CONTROLLER", host="b2", port=0)]), no_listener),
        (nodes.addition(2, voter_directory_id=UUID(int=0)), no_identity),
        (nodes.removal(-1, unknown), no_identity),
        (
            nodes.addition(2, voter_directory_id=unknown),
            f"REQUEST_TIMED_OUT: {stranger} has not caught up with the leader: "
            "start it with this quorum in controller.quorum.bootstrap.servers",
        ),
        (
            nodes.addition(2, listeners=[Listener(name="CONTROLLER", host="b2", port=1)]),
            "REQUEST_TIMED_OUT: node 2 does not respond at b2:1",
        ),
        (nodes.removal(1), f"VOTER_NOT_FOUND: {first} is the only voter; add another one first"),
        (nodes.removal(2), f"VOTER_NOT_FOUND: {second} is not a voter; the voters are {voters}"),
        (nodes.removal(0, unknown), f"VOTER_NOT_FOUND: {Voter(0, unknown)} is not a voter; the voters are {voters}"),
        (nodes.removal(1, unknown), f"VOTER_NOT_FOUND: {Voter(1, unknown)} is not a voter; the voters are {voters}"),
    ]:
        assert outcome(nodes.ask(2, request)) == expected
    nodes.wait_for_voters(1)


def test_an_addition_that_is_not_committed_in_time_gets_one_response_and_still_takes_effect() -> None:
    nodes, responses = Nodes(1), []
    nodes.start(2)
    nodes[2].storage.fsync_delay_ms = 600
    changes = nodes[1].broker.driver.voter_changes
    changes.submit(nodes.addition(2, timeout_ms=100), responses.append)
    nodes.run(300)
    expected = ["REQUEST_TIMED_OUT: the change is not committed, but may still take effect"]
    assert list(map(outcome, responses)) == expected
    nodes.wait_for_voters(1, 2)
    assert list(map(outcome, responses)) == expected


def test_a_node_that_adds_itself_can_get_its_response_before_the_commit() -> None:
    nodes, responses = Nodes(1), []
    nodes.start(2)
    driver = nodes[1].broker.driver
    driver.voter_changes.submit(
        nodes.addition(2, ack_when_committed=False),
        lambda response: responses.append((outcome(response), driver.core.voters_are_committed)),
    )
    nodes.wait_for_voters(1, 2)
    assert responses == [("NONE: None", False)]


def test_only_a_known_voter_in_the_leaders_epoch_can_update_its_entry() -> None:
    nodes = Nodes(1)
    driver = nodes[1].broker.driver

    def update(lowest: int = 0, highest: int = 1, **fields: object) -> str:
        usual = {"voter_id": 1, "voter_directory_id": nodes.directory(1), "current_leader_epoch": driver.epoch}
        request = UpdateRaftVoterRequest(
            cluster_id=CLUSTER_ID,
            listeners=[Listener(name="CONTROLLER", host="b1", port=9093)],
            k_raft_version_feature=KRaftVersionFeature(min_supported_version=lowest, max_supported_version=highest),
            **usual | fields,
        )
        return driver.voter_changes.handle_update(request).name

    assert update(current_leader_epoch=driver.epoch - 1) == "FENCED_LEADER_EPOCH"
    assert update(current_leader_epoch=driver.epoch + 1) == "UNKNOWN_LEADER_EPOCH"
    assert update(voter_directory_id=UUID(int=500)) == "VOTER_NOT_FOUND"
    assert update(highest=0) == update(lowest=2, highest=2) == "INVALID_REQUEST"
    assert (update(lowest=1, highest=2), driver.voter_set.voters[1].levels) == ("NONE", (1, 2))


def test_second_voter_change_is_rejected_while_one_is_pending() -> None:
    nodes = Nodes(1, 2, 3)
    responses = []
    for node_id in (1, 2):
        nodes[nodes.controller].broker.driver.voter_changes.submit(nodes.removal(node_id), responses.append)
    nodes.wait_for_voters(2, 3)
    assert list(map(outcome, responses)) == [
        "REQUEST_TIMED_OUT: the previous change of the voters is not complete yet",
        "NONE: None",
    ]


def test_a_removal_must_leave_a_running_majority() -> None:
    nodes = Nodes(1, 2, 3)
    nodes[3].kill()
    nodes.run(1000)
    assert outcome(nodes.ask(2, nodes.removal(2))) == (
        "REQUEST_TIMED_OUT: without node 2 no majority of the voters would be running: start or remove node 3 first"
    )
    assert nodes.remove(3) is ErrorCode.NONE


@pytest.mark.full
def test_a_voter_that_lost_its_disk_counts_only_after_it_is_added_again() -> None:
    nodes = Nodes(1, 2, 3)
    lost = nodes.directory(3)
    nodes.wipe(3)
    nodes.start(3)
    leader = nodes.controller
    driver = nodes[leader].broker.driver
    nodes[3 - leader].kill()  # the other one of nodes 1 and 2
    end_offset = driver.log.log_end_offset
    nodes.run(10_000)
    # Node 3 runs but does not count, so the leader had no majority: it committed nothing and resigned.
    assert not driver.is_leader
    assert driver.high_watermark <= end_offset < driver.log.log_end_offset
    nodes.start(3 - leader)
    assert (nodes.add(3), nodes.remove(3, lost), nodes.add(3)) == (ErrorCode.DUPLICATE_VOTER, ErrorCode.NONE, ErrorCode.NONE)
    nodes.wait_for_voters(1, 2, 3)


def test_auto_join_adds_and_replaces_but_does_not_undo_a_removal() -> None:
    nodes = Nodes(1, **AUTO_JOIN)
    nodes.start(2, 3)
    nodes.wait_for_voters(1, 2, 3)
    nodes.wipe(1)
    nodes.start(1)
    nodes.wait_for_voters(1, 2, 3)
    assert nodes.remove(2) is ErrorCode.NONE
    nodes.run(3000)
    nodes.wait_for_voters(1, 3)


def test_a_leader_that_restarts_before_its_removal_is_replicated_completes_it() -> None:
    nodes = Nodes(1, 2)
    leader = nodes.controller
    nodes[3 - leader].kill()  # the other one of nodes 1 and 2
    driver, responses = nodes[leader].broker.driver, []
    driver.voter_changes.submit(nodes.removal(leader), responses.append)
    nodes.until(lambda: bool(responses))
    assert responses[0].error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert not driver.core.voters_are_committed
    nodes[leader].kill()
    nodes.start(1, 2)
    nodes.wait_for_voters(3 - leader)


def test_truncation_undoes_a_change_and_no_snapshot_has_it() -> None:
    nodes = Nodes(1, 2, 3, **SNAPSHOTS)
    leader = nodes.controller
    others = sorted({1, 2, 3} - {leader})
    for node_id in others:
        nodes[node_id].kill()
    driver = nodes[leader].broker.driver
    driver.voter_changes.submit(nodes.removal(others[0]), lambda response: None)
    nodes.run(2000)
    # The removal is in the leader's log but not committed, so the snapshot must still have all three voters.
    ((_, in_snapshot),) = voter_sets(driver.quorum_log.snapshots.header(driver.quorum_log.newest))
    assert driver.quorum_log.newest.end_offset > 0
    assert (len(driver.voters), in_snapshot.ids) == (2, (1, 2, 3))
    nodes[leader].kill()
    # The others elect a leader that lacks the removal, and the old leader truncates it when it returns.
    nodes.settings.clear()
    nodes.start(*others)
    nodes.start(leader)
    nodes.wait_for_voters(1, 2, 3)


@pytest.mark.full
def test_a_voter_that_missed_the_changes_elects_a_candidate_that_it_does_not_know() -> None:
    nodes = Nodes(1, 2, 3)
    nodes[3].kill()
    nodes.start(4)
    assert (nodes.add(4), nodes.remove(1)) == (ErrorCode.NONE, ErrorCode.NONE)
    nodes.wait_for_voters(2, 3, 4)
    nodes[1].kill()
    nodes[2].kill()
    nodes.run(5000)
    nodes[3].settings["controller.quorum.bootstrap.servers"] = "b1:9093"
    nodes.start(3)
    assert nodes.controller == 4


def test_a_voter_whose_peers_are_all_gone_finds_the_leader_through_the_bootstrap_servers() -> None:
    nodes = Nodes(1, 2, 3)
    nodes[3].kill()
    nodes.start(4)
    assert [nodes.remove(3), nodes.add(4), nodes.remove(1)] == [ErrorCode.NONE] * 3
    nodes.wait_for_voters(2, 4)
    assert nodes.remove(2) is ErrorCode.NONE
    nodes[1].kill()
    nodes[2].kill()
    nodes.start(3)
    nodes.wait_for_voters(4)


@pytest.mark.parametrize("moved", [(3,), (1, 2, 3)])
def test_voters_record_their_new_addresses(moved: tuple[int, ...]) -> None:
    nodes = Nodes(1, 2, 3)
    for node_id in moved:
        nodes[node_id].kill()
        nodes[node_id].settings["listeners"] = f"PLAINTEXT://b{node_id}:9092,CONTROLLER://b{node_id}:9099"
        if len(moved) > 1:
            nodes[node_id].settings["controller.quorum.voters"] = "1@b1:9099,2@b2:9099,3@b3:9099"
    nodes.start(*moved)
    nodes.until(lambda: all(nodes[1].broker.driver.voter_set.voters[node_id].endpoints[0].port == 9099 for node_id in moved))


def test_a_copy_at_another_address_does_not_contact_the_recorded_voters() -> None:
    nodes = Nodes(1, 2)
    nodes[2].kill()
    nodes[2].storage.rename("/data", "/copy")
    nodes[2].settings |= {
        "log.dirs": "/copy",
        "listeners": "PLAINTEXT://b2:9092,CONTROLLER://b2:9099",
        "controller.quorum.bootstrap.servers": "b1:9099,b2:9099",
    }
    with pytest.raises(DirectoryError, match="name the copies of all voters"):
        nodes[2].start()


def without_its_first_voter(*others: int) -> Nodes:
    """Return a quorum that grew from node 1, after node 1 has lost its disk. Node 1's settings still name only itself."""
    nodes = Nodes(1)
    nodes.start(*others)
    assert all(nodes.add(node_id) is ErrorCode.NONE for node_id in others)
    nodes.wait_for_voters(1, *others)
    nodes.wipe(1)
    nodes.run(10_000)
    nodes[1].settings["controller.quorum.bootstrap.servers"] = "b1:9093"
    return nodes


def test_a_wiped_first_voter_refuses_to_start_until_its_settings_name_the_others() -> None:
    nodes = without_its_first_voter(2, 3)
    with pytest.raises(DirectoryError, match=r"names only this node.*format --standalone.*voters=1@b1:9093"):
        nodes[1].start()
    assert not nodes[1].storage.exists("/data/meta.properties")
    nodes[1].kill()
    nodes[1].settings = dict(DYNAMIC)
    nodes.start(1)
    assert nodes[1].broker.driver.leader_id in (2, 3)


@pytest.mark.parametrize(
    ("server", "cluster_id", "may_found"),
    [("localhost", None, True), ("localhost", CLUSTER_ID, False), ("b1", None, False), ("b1", CLUSTER_ID, False)],
)
def test_only_kafkas_shipped_settings_may_start_unformatted(server: str, cluster_id: str | None, may_found: bool) -> None:
    settings = {"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": f"{server}:9093"}
    config = BrokerConfig(SHIPPED | settings | {"listeners": "PLAINTEXT://b1:9092,CONTROLLER://b1:9093"})
    with contextlib.nullcontext() if may_found else pytest.raises(DirectoryError, match="names only this node"):
        check_may_found(config, cluster_id)


@pytest.mark.full
@pytest.mark.parametrize("others", [(2, 3), (2,)], ids=["with-a-leader", "without-a-leader"])
@pytest.mark.parametrize("standalone", [True, False], ids=["standalone", "without-voters"])
@pytest.mark.parametrize("starts", soak_after(1, [2, 8]))
def test_a_first_voter_that_is_formatted_again_stops_before_it_serves(
    others: tuple[int, ...], standalone: bool, starts: int
) -> None:
    nodes = without_its_first_voter(*others)
    voter = Voter(1, UUID(int=500), (Endpoint("CONTROLLER", "b1", 9093),))
    nodes[1].storage.make_directory("/data")
    nodes[1].storage.write_atomically("/data/meta.properties", MetaProperties(CLUSTER_ID, 1, voter.directory_id).render())
    if standalone:
        write_initial_voters(nodes[1].storage, "/data", VoterSet.of([voter]))
    # A supervisor restarts node 1, each time at another point of the other voters' retries.
    for attempt in range(1, starts + 1):
        nodes[1].start()
        nodes.run(5000)
        assert (nodes[1].ready, nodes[1].broker.driver.log.log_end_offset, len(nodes[1].fatal)) == (False, 0, attempt)
        nodes[1].kill()
        nodes.run(700 * attempt)
    assert "runs as a quorum of its own" in nodes[1].fatal[0]


@pytest.mark.parametrize("is_ahead", [False, True], ids=["a-removed-voter", "a-voter-of-the-real-cluster"])
def test_a_candidate_that_knows_another_directory_stops_the_only_voter_only_if_its_log_is_ahead(is_ahead: bool) -> None:
    """A voter that missed its own removal and the replacement of node 1's disk still asks node 1's old directory for votes."""
    nodes, context = Nodes(1), Mock(api_version=2)
    driver = nodes[1].broker.driver
    ballot = vote.PartitionData(
        replica_epoch=driver.core.epoch,
        replica_id=5,
        voter_directory_id=UUID(int=500),
        last_offset_epoch=driver.quorum_log.last_epoch,
        last_offset=driver.quorum_log.end_offset + (1 if is_ahead else -1),
        pre_vote=True,
    )
    topic = vote.TopicData(topic_name="__cluster_metadata", partitions=[ballot])
    driver.handle_vote(vote.VoteRequest(cluster_id=CLUSTER_ID, voter_id=1, topics=[topic]), context)
    nodes.run(100)
    context.respond.assert_called_once()
    assert bool(nodes[1].fatal) is is_ahead


@pytest.mark.full
@pytest.mark.parametrize(
    ("leader_id", "epoch", "topic_name", "times"),
    [
        (5, 1, METADATA_TOPIC, 1),
        (5, 0, METADATA_TOPIC, 2),
        (5, -1, METADATA_TOPIC, 2),
        (-1, 9, METADATA_TOPIC, 2),
        (1, 9, METADATA_TOPIC, 2),
        (5, 9, "t", 2),
    ],
)
def test_a_stale_or_impossible_leader_does_not_stop_the_only_voter(
    leader_id: int, epoch: int, topic_name: str, times: int
) -> None:
    nodes, context = Nodes(1), Mock(api_version=1)
    nodes[1].kill()
    nodes.start(1)
    driver = nodes[1].broker.driver
    data = begin.PartitionData(leader_id=leader_id, leader_epoch=epoch, voter_directory_id=UUID(int=500))
    topics = [begin.TopicData(topic_name=topic_name, partitions=[data])]
    for _ in range(times):
        driver.handle_begin_quorum_epoch(begin.BeginQuorumEpochRequest(cluster_id=CLUSTER_ID, voter_id=1, topics=topics), context)
        nodes.run(4000)
    assert (context.respond.call_count, nodes[1].fatal, driver.is_leader) == (times, [], True)


def test_a_candidate_with_an_impossible_log_does_not_stop_the_only_voter() -> None:
    nodes = Nodes(1)
    ballot = vote.PartitionData(replica_id=5, voter_directory_id=UUID(int=500), last_offset_epoch=99)
    request = vote.VoteRequest(
        cluster_id=CLUSTER_ID, voter_id=1, topics=[vote.TopicData(topic_name=METADATA_TOPIC, partitions=[ballot])]
    )
    nodes[1].broker.driver.handle_vote(request, Mock(api_version=2))
    nodes.run(100)
    assert nodes[1].fatal == []


def test_a_voter_warns_while_its_settings_name_no_other_voter(caplog: pytest.LogCaptureFixture) -> None:
    nodes = Nodes(1)
    nodes[1].kill()
    nodes[1].settings["controller.quorum.bootstrap.servers"] = "b1:9093"
    nodes.start(1, 2)
    assert "none of the other voters" not in caplog.text
    assert nodes.add(2) is ErrorCode.NONE
    assert "the settings of node 1 name none of the other voters" in caplog.text
    assert "the settings of node 2" not in caplog.text


def with_a_static_first_voter() -> Nodes:
    """Like `without_its_first_voter`, but node 1 is set up as a static quorum of one, so it starts a new cluster at once."""
    nodes = without_its_first_voter(2, 3)
    nodes[1].settings = {"controller.quorum.voters": "1@b1:9093"}
    return nodes


def test_a_voter_that_founds_a_second_cluster_does_not_depose_the_leader() -> None:
    nodes = with_a_static_first_voter()
    for _ in range(4):
        nodes.start(1)
        nodes[1].kill()
    nodes.start(1)
    nodes.run(5000)
    assert nodes[2].fatal == nodes[3].fatal == []
    assert nodes[2].broker.driver.leader_id in (2, 3)
    # The leader's epoch is the earlier one, but it goes on announcing it.
    assert nodes[2].broker.driver.epoch < nodes[1].broker.driver.epoch
    assert "runs as a quorum of its own" in nodes[1].fatal[-1]


def test_a_voter_that_founds_a_second_cluster_does_not_mix_the_two_logs() -> None:
    nodes = with_a_static_first_voter()
    nodes.start(1)
    assert nodes[1].broker.controller.active
    nodes.run(3000)
    assert nodes[1].broker.driver.voters == (1,)
    assert "runs as a quorum of its own" in nodes[1].fatal[0]


def test_leftover_static_voters_do_not_replace_addresses_that_changed_one_by_one() -> None:
    """The last start fails with a timeout if the nodes use the old addresses in `controller.quorum.voters`."""
    nodes = Nodes()
    nodes.run(1000)
    assert nodes.set_level(1) is None
    nodes.wait_for_voters(1, 2, 3)
    for node_id in (1, 2, 3):
        nodes[node_id].kill()
        nodes[node_id].settings["listeners"] = f"PLAINTEXT://b{node_id}:9092,CONTROLLER://b{node_id}:9099"
        nodes.start(node_id)
        nodes.run(2000)
    for machine in nodes.up:
        machine.kill()
    nodes.start(1, 2, 3)


@pytest.mark.parametrize(("setting", "value"), [("bootstrap.servers", "b1:{}"), ("voters", "1@b1:{}")])
def test_a_copy_that_names_only_itself_does_not_contact_the_recorded_voters(setting: str, value: str) -> None:
    nodes = Nodes(1)
    nodes[1].kill()
    nodes[1].settings[f"controller.quorum.{setting}"] = value.format(9093)
    nodes.start(1, 2)
    assert nodes.add(2) is ErrorCode.NONE
    nodes[1].kill()
    nodes[1].storage.rename("/data", "/copy")
    nodes[1].settings |= {
        "log.dirs": "/copy",
        "listeners": "PLAINTEXT://b1:9092,CONTROLLER://b1:9099",
        f"controller.quorum.{setting}": value.format(9099),
    }
    with pytest.raises(DirectoryError, match="name the copies of all voters"):
        nodes[1].start()
    nodes[1].kill()
    nodes[1].settings["controller.quorum.voters"] = "1@b1:9099,2@b2:9099"
    nodes[1].start()


def test_a_quorum_that_moves_records_the_new_address_of_an_absent_voter_too() -> None:
    nodes = Nodes(1, 2, 3)
    for machine in nodes.up:
        machine.kill()
        machine.settings["listeners"] = f"PLAINTEXT://{machine.host}:9092,CONTROLLER://{machine.host}:9099"
        machine.settings["controller.quorum.voters"] = "1@b1:9099,2@b2:9099,3@b3:9099"
    nodes.start(1, 2)
    nodes[1].kill()
    nodes.start(1)
    assert nodes[1].broker.driver.addresses[3] == ("b3", 9099)


def test_a_voter_that_runs_as_a_broker_only_counts_as_down() -> None:
    nodes = Nodes(1, 2, 3)
    nodes[3].kill()
    nodes[3].settings |= {"process.roles": "broker", "listeners": "PLAINTEXT://b3:9092"}
    nodes.start(3)
    nodes.run(4000)
    assert (nodes.remove(2), nodes.remove(3)) == (ErrorCode.REQUEST_TIMED_OUT, ErrorCode.NONE)


def test_a_static_quorum_becomes_dynamic_on_request_and_stays_so() -> None:
    nodes = Nodes()
    nodes.start(4)
    assert nodes.set_level(1, validate_only=True) is None
    assert nodes.add(4) is nodes.remove(1) is ErrorCode.UNSUPPORTED_VERSION
    nodes[3].kill()
    nodes.run(1000)
    assert "The directory id of voter 3 is not known" in nodes.set_level(1)
    nodes.start(3)
    assert nodes.set_level(1) is None
    nodes.wait_for_voters(1, 2, 3)
    assert json.loads(nodes[2].storage.read(f"{METADATA}/quorum-state"))["data_version"] == 1
    assert "Can't downgrade the version of this feature." in nodes.set_level(0)
    assert nodes.add(4) is ErrorCode.NONE
    nodes.wait_for_voters(1, 2, 3, 4)
    nodes.until(lambda: 4 in nodes[1].broker.metadata.image.controllers)


@pytest.mark.full
def test_an_observer_without_a_quorum_asks_slowly_and_writes_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    nodes = Nodes(1, 2, 3)
    nodes[4].settings |= {"process.roles": "broker", "listeners": "PLAINTEXT://b4:9092"}
    nodes.start(4)
    leader = nodes.controller
    for node_id in (leader, leader % 3 + 1):
        nodes[node_id].kill()
    nodes.run(3000)
    peers, asked = nodes[4].broker.driver.peers, []
    ask, written_ms = peers.ask, nodes[4].storage.modified_ms(f"{METADATA}/quorum-state")
    monkeypatch.setattr(peers, "ask", lambda peer, *rest: (asked.append(peer), ask(peer, *rest)))
    nodes.run(5000)
    # In these 5 seconds, no peer was asked more than about twice a second.
    assert 0 < max(map(asked.count, asked)) <= 11
    assert nodes[4].storage.modified_ms(f"{METADATA}/quorum-state") == written_ms
    nodes.start(leader)
    nodes.wait_for_voters(1, 2, 3)


def test_a_directory_that_apache_kafka_formatted_runs(machine) -> None:
    machine.storage.make_directory(METADATA)
    machine.storage.write_atomically("/data/meta.properties", MetaProperties("c", 1, KAFKA_DIRECTORY).render())
    machine.storage.write_atomically(FIRST_SNAPSHOT, KAFKA_SNAPSHOT)
    broker = machine.node()
    broker.start(machine.on_ready)
    machine.run(4000)
    assert (machine.ready, broker.driver.voter_set.voters[1].directory_id) == (1, KAFKA_DIRECTORY)


def test_a_log_that_began_without_the_voters_of_its_format_stays_static(machine) -> None:
    machine.stop(machine.start())
    write_initial_voters(machine.storage, "/data", first_voters(1))
    assert not machine.start().driver.voter_set.is_dynamic


def test_a_node_that_has_run_alone_joins_no_other_quorum(caplog: pytest.LogCaptureFixture) -> None:
    nodes = Nodes(1)
    nodes[2].settings = {"controller.quorum.voters": ""}
    nodes.start(2)
    nodes[2].kill()
    nodes[2].settings = DYNAMIC
    nodes.start(2)
    assert nodes[2].broker.driver.voters == (2,)
    assert "goes on as a static quorum of one" in caplog.text


def test_an_unknown_level_is_refused_from_a_leader_and_in_a_directory() -> None:
    nodes = Nodes(1)
    nodes.start(2)
    leader, batch = nodes[1].broker.driver, control_batch([KRaftVersionRecord(k_raft_version=2)], 0, 0, 0)
    offset = leader.log.append_own(batch, leader.epoch, 0).last_offset
    nodes.until(lambda: bool(nodes[2].fatal))
    assert "has kraft.version=2" in nodes[2].fatal[0]
    assert nodes[2].broker.driver.log.log_end_offset <= offset
    nodes[2].storage.write_atomically(FIRST_SNAPSHOT, batch)
    for machine in nodes.up:
        machine.kill()
        with pytest.raises(DirectoryError, match=r"has kraft\.version=2"):
            machine.start()


@pytest.mark.full
@pytest.mark.parametrize("seed", soak_after(1, range(10)))
def test_voters_converge_despite_crashes_during_changes(seed: int) -> None:
    """`wait_for_voters` also checks safety: a node stops fatally on a second leader of an epoch, or one that lacks commits."""
    rng, nodes = random.Random(seed), Nodes(1, 2, 3, seed=seed, **(SNAPSHOTS if seed % 2 else {}))
    nodes.start(4, 5)
    for _ in range(25):
        for machine in nodes.up:
            driver, target_id = machine.broker.driver, rng.randint(1, 5)
            driver.voter_changes.submit(
                nodes.removal(target_id) if target_id in driver.voters else nodes.addition(target_id), lambda response: None
            )
        nodes.run(rng.choice([0, 1, 2, 5, 10, 150]))
        for machine in (nodes[node_id] for node_id in range(1, 6)):
            if machine.up and rng.random() < 0.2:
                machine.kill(rng.choice(["process", "torn"]))
            elif not machine.up and rng.random() < 0.7:
                machine.start()
        nodes.run(rng.choice([10, 500, 2500]))
    nodes.start(6, *(node_id for node_id in range(1, 6) if not nodes[node_id].up))
    nodes.run(3000)
    nodes.wait_for_voters(*nodes[nodes.controller].broker.driver.voters)
