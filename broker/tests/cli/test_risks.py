"""Tests that risky admin changes succeed, and that both the command and a broker's log warn of them (docs/reliability.md).

A change is risky if it can lose data or lock brokers out. The tests run on real broker processes (`Cluster`); most share three
brokers in two racks. The fixture `run` runs a `tinykraft` command, and `fresh(prefix)` returns an unused name.
`operator.warned(command, *texts)` is the main assertion: without texts, it asserts that the command gives no warning.
"""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.client.reassignments import reassign
from tinykraft.cli.commands.quorum.metadata_quorum import quorum_of
from tinykraft.config.security import STANDARD_AUTHORIZER
from tinykraft.testing import Cluster
from tinykraft_wire.protocol.messages.alter_configs import AlterConfigsRequest, AlterConfigsResource, AlterConfigsResponse
from tinykraft_wire.protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse
from tinykraft_wire.protocol.types import uuid_to_base64
from waiting import wait_until

from .commands.test_transactions import Producer
from .conftest import Fresh, Result, Run

pytestmark = pytest.mark.full
SETTINGS = {
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "super.users": "User:ANONYMOUS;User:broker",
    "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-256",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
    "log.retention.hours": "1",
}


class Operator:
    """Runs commands on a cluster, and reads what its nodes have logged since the previous read."""

    def __init__(self, nodes: Cluster, run: Run, directory: Path) -> None:
        self.nodes, self._run, self._directory = nodes, run, directory
        self._seen: dict[int, int] = {}
        self.logged()

    def logged(self) -> str:
        """Return the warnings that the nodes have logged since the previous call."""
        added = []
        for node_id, process in self.nodes.brokers.items():
            lines = process.log_path.read_text().splitlines()
            added += [line for line in lines[self._seen.get(node_id, 0) :] if " WARNING " in line]
            self._seen[node_id] = len(lines)
        return "\n".join(added)

    def run(self, command: str, stdin: bytes = b"") -> Result:
        result = self._run(*command.split(), server=self.nodes.healthiest_servers, stdin=stdin)
        assert result.status == 0, result
        return result

    def warned(self, command: str, *texts: str) -> None:
        """Run the command. It must print exactly one warning for each text, and a node must log that text too."""
        self.logged()
        printed, logged = self.run(command).err.splitlines(), self.logged()
        assert len(printed) == len(texts), printed
        for line, text in zip(printed, texts, strict=True):
            assert line.startswith("Warning: ") and text in line
            assert text in logged
        assert texts or "tinykraft.risks" not in logged

    def settle(self) -> None:
        """Wait until every running broker has the metadata that was committed so far."""
        # Metadata is applied in order, so a broker that knows this new topic has all earlier changes.
        name = f"marker-{len(self.nodes.metadata().topics)}"
        self._run("topics", "--create", "--topic", name, "--replication-factor", "1", server=self.nodes.healthiest_servers)
        for node_id in self.nodes.broker_ids:
            if (process := self.nodes.brokers[node_id]).running:
                with Connections(process.bootstrap_servers, "tests") as broker:
                    wait_until(lambda: not broker.metadata([name]).topics[0].error_code, "the metadata arrives")

    def create(self, topic: str, settings: str = "", replicas: str = "1:2:3") -> None:
        """Create a topic with one partition on the brokers `replicas`. `settings` has key=value pairs, separated by spaces."""
        self.run(
            f"topics --create --topic {topic} --replica-assignment {replicas}"
            + "".join(f" --config {pair}" for pair in settings.split())
        )
        self.settle()

    def file(self, topic: str, **fields: object) -> Path:
        """Write the JSON file that names partition 0 of the topic with these fields, and return its path."""
        path = self._directory / "partitions.json"
        path.write_text(json.dumps({"partitions": [{"topic": topic, "partition": 0, **fields}]}))
        return path

    def read_one_of_three(self, topic: str, group: str) -> None:
        """Create a topic with three records, of which the group has read one."""
        self.create(topic)
        self.run(f"console-producer --topic {topic}", b"a\nb\nc\n")
        self.run(f"console-consumer --topic {topic} --group {group} --from-beginning --max-messages 1")


@pytest.fixture(scope="module")
def nodes() -> Iterator[Cluster]:
    with Cluster(3, SETTINGS, racks=["a", "a", "b"]) as cluster:
        yield cluster


@pytest.fixture
def operator(nodes: Cluster, run: Run, tmp_path: Path) -> Operator:
    return Operator(nodes, run, tmp_path)


@pytest.mark.parametrize(
    ("settings", "change", "text"),
    [
        ("", "--add-config min.insync.replicas=4", "acknowledged by only 3 replica(s), although min.insync.replicas is 4"),
        ("min.insync.replicas=3", "--delete-config min.insync.replicas", "min.insync.replicas changes from 3 to 2"),
        ("", "--add-config unclean.leader.election.enable=true", "a replica that lacks acknowledged records may be elected"),
        ("flush.messages=1", "--add-config flush.messages=2", "a power cut may lose acknowledged records"),
        ("flush.messages=2 flush.ms=10", "--add-config flush.ms=20", "flush.ms changes from 10 to 20"),
        ("cleanup.policy=compact", "--add-config cleanup.policy=[compact,delete]", "deleted by retention, even the latest"),
        ("", "--add-config cleanup.policy=compact", "deleted unless they are the latest of a key"),
        ("retention.ms=7200000", "--delete-config retention.ms", "retention.ms changes from 7200000 to 3600000"),
        ("", "--add-config retention.bytes=0", "retention.bytes changes from -1 to 0"),
        ("cleanup.policy=compact", "--add-config delete.retention.ms=1", "misses deletions"),
        ("cleanup.policy=compact min.compaction.lag.ms=9", "--delete-config min.compaction.lag.ms", "misses values"),
        ("", "--add-config retention.ms=-1,min.insync.replicas=3,flush.messages=1,max.message.bytes=1000", None),
        ("cleanup.policy=compact", "--add-config retention.ms=1", None),
        ("flush.messages=1 flush.ms=10", "--add-config flush.ms=20", None),
    ],
)
def test_risky_topic_settings_give_warnings(
    operator: Operator, fresh: Fresh, settings: str, change: str, text: str | None
) -> None:
    operator.create(topic := fresh("topic"), settings)
    operator.warned(f"configs --alter --topic {topic} {change}", *([text] if text else []))


@pytest.mark.parametrize("entity", ["--broker-defaults", "--broker 2"])
def test_changed_default_warns_only_for_topics_that_inherit_it(operator: Operator, entity: str) -> None:
    # The first topic inherits the retention, and the second has its own. The names sort first, as a warning lists only a few.
    operator.create("a-follower" + entity[-1])
    operator.create("a-a-keeper" + entity[-1], "retention.ms=-1")
    operator.warned(f"configs --alter {entity} --add-config log.retention.ms=7200000")
    operator.settle()
    result = operator.run(f"configs --alter {entity} --delete-config log.retention.ms")
    for printed in (result.err, operator.logged()):
        assert "retention.ms changes from 7200000 to 3600000" in printed
        assert "a-follower" in printed and "a-a-keeper" not in printed


def test_legacy_alter_configs_logs_a_warning_for_the_settings_that_it_resets(operator: Operator, fresh: Fresh) -> None:
    operator.create(topic := fresh("topic"), "cleanup.policy=compact")
    with Connections(operator.nodes.bootstrap_servers, "tests") as cluster:
        # Resource type 2 is a topic. The legacy request resets every setting that it leaves out.
        request = AlterConfigsRequest(resources=[AlterConfigsResource(resource_type=2, resource_name=topic)])
        assert not cluster.any().ask(request, AlterConfigsResponse).responses[0].error_code
    assert f"{topic}: cleanup.policy changes from compact to delete" in operator.logged()


def test_creating_growing_and_deleting_topics_give_warnings(operator: Operator) -> None:
    operator.warned("topics --create --topic single --replication-factor 1", "single: acks=all is acknowledged by only 1")
    operator.warned("topics --create --topic near --replica-assignment 1:2", "near: all replicas of a partition are in one rack")
    operator.warned("topics --create --topic plain")
    operator.create("keyed", "cleanup.policy=compact")
    operator.warned("topics --alter --topic keyed --partitions 2", "keyed: with more partitions, keys go to other partitions")
    operator.warned("topics --alter --topic plain --partitions 2")
    operator.warned("topics --delete --topic plain")


def test_risky_reassignments_give_warnings(operator: Operator, fresh: Fresh) -> None:
    for replicas, texts in [
        ([3], ["the replication factor falls from 3 to 1", "acks=all is acknowledged by only 1 replica(s)"]),
        ([1, 2], ["the replication factor falls from 3 to 2", "in one rack"]),
        ([3, 2, 1], []),
    ]:
        operator.create(topic := fresh("topic"))
        operator.warned(
            f"reassign-partitions --execute --reassignment-json-file {operator.file(topic, replicas=replicas)}", *texts
        )


def test_lowering_the_replication_factor_by_rebalance_gives_a_warning(operator: Operator, fresh: Fresh) -> None:
    operator.create(topic := fresh("topic"))
    texts = ("the replication factor falls from 3 to 1", "acks=all is acknowledged by only 1 replica(s)")
    operator.warned(f"rebalance --topic {topic} --replication-factor 1", *texts)


def test_move_with_unclean_elections_enabled_gives_a_warning(operator: Operator, fresh: Fresh) -> None:
    operator.create(topic := fresh("topic"), "unclean.leader.election.enable=true", replicas="1:3")
    plan = operator.file(topic, replicas=[2, 3])
    operator.warned(f"reassign-partitions --execute --additional --reassignment-json-file {plan}", "an incomplete copy")
    wait_until(lambda: sorted(operator.nodes.isr_of(topic, 0)) == [2, 3], "the move ends")


def test_skipping_and_deleting_unread_records_give_warnings(operator: Operator) -> None:
    operator.read_one_of_three("unread", "readers")
    reset = "consumer-groups --group readers --reset-offsets --topic unread --execute"
    operator.warned(f"{reset} --to-offset 2", "group readers in unread-0: the new offset skips records")
    operator.warned(f"{reset} --to-offset 1")
    operator.warned(f"delete-records --offset-json-file {operator.file('unread', offset=1)}")
    # Only a leader that also coordinates the group knows its offsets.
    coordinator = operator.nodes.leader_of("__consumer_offsets", 0)
    operator.run(f"reassign-partitions --execute --reassignment-json-file {operator.file('unread', replicas=[coordinator])}")
    operator.settle()
    operator.warned(
        f"delete-records --offset-json-file {operator.file('unread', offset=2)}", "group readers in unread-0: records that"
    )


def test_resetting_a_share_group_gives_a_warning(operator: Operator) -> None:
    operator.create("queue")
    reset = "share-groups --group workers --reset-offsets --topic queue --to-latest --execute"
    # The first reset creates the group, so only the second can skip records.
    operator.warned(reset)
    operator.warned(reset, "group workers: records before the new start offsets are skipped")


def test_aborting_a_transaction_that_does_not_hang_gives_a_warning(operator: Operator) -> None:
    with Connections(operator.nodes.bootstrap_servers, "tests") as cluster:
        coordinator = cluster.transaction_coordinator("worker").node_id
    operator.create("payments", replicas=str(coordinator))
    with Connections(operator.nodes.brokers[coordinator].bootstrap_servers, "tests") as cluster:
        Producer(cluster, "worker").write("payments")
    operator.warned(
        "transactions abort --topic payments --partition 0 --start-offset 0", "payments-0: a transaction is aborted here"
    )
    operator.warned("transactions forceTerminateTransaction --transactionalId worker")


def test_changes_that_may_lock_brokers_out_give_warnings(operator: Operator) -> None:
    acl = "--cluster --operation ClusterAction"
    operator.warned(f"acls --add --allow-principal User:node {acl}")
    operator.warned(f"acls --remove --force --allow-principal User:node {acl}", "User:node: without ClusterAction")
    operator.warned(f"acls --add --deny-principal User:* {acl}", "User:*: without ClusterAction")
    for user in ("alice", "broker"):
        operator.run(f"configs --alter --user {user} --add-config SCRAM-SHA-256=[password=secret]")
    operator.warned("configs --alter --user alice --delete-config SCRAM-SHA-256")
    operator.warned("configs --alter --user broker --delete-config SCRAM-SHA-256", "user broker: brokers that log in with")


@pytest.mark.parametrize(
    ("feature", "level", "text"),
    [
        ("group.version", 1, "consumers with group.protocol=consumer are refused"),
        ("share.version", 1, "share consumers are refused"),
        ("transaction.version", 2, "a late request"),
        ("eligible.leader.replicas.version", 1, "may be elected"),
    ],
)
def test_lowering_a_feature_level_gives_a_warning(operator: Operator, feature: str, level: int, text: str) -> None:
    operator.warned(f"features downgrade --feature {feature}={level - 1}", text)
    operator.warned(f"features upgrade --feature {feature}={level}")


def test_changes_to_internal_topics_give_warnings(run: Run, tmp_path: Path) -> None:
    with Cluster(1, SETTINGS) as nodes:
        operator = Operator(nodes, run, tmp_path)
        for topic, stored in [
            ("__consumer_offsets", "the offsets of consumer groups"),
            ("__transaction_state", "the states of transactions"),
            ("__share_group_state", "the positions of share groups"),
        ]:
            operator.warned(f"topics --create --topic {topic}", f"cleanup.policy=delete removes {stored}")
            operator.warned(f"topics --alter --topic {topic} --partitions 2", f"look for {stored} in other partitions")
            operator.warned(f"configs --alter --topic {topic} --add-config retention.ms=1", f"{stored} beyond that are deleted")
            operator.warned(f"configs --alter --topic {topic} --add-config max.message.bytes=99", f"fail to store {stored}")
            assert "error: " in operator.run(f"delete-records --offset-json-file {operator.file(topic, offset=0)}").out
            operator.warned(f"topics --delete --topic {topic}", f"deleting this topic loses {stored}")


def test_giving_up_the_only_complete_copy_gives_a_warning(run: Run, tmp_path: Path) -> None:
    with Cluster(3, {"min.insync.replicas": "1"}, controllers=1) as nodes:
        operator = Operator(nodes, run, tmp_path)
        operator.create("moving", "unclean.leader.election.enable=true", replicas="3")
        operator.create("lonely", replicas="3")
        operator.create("stale", replicas="3:2")
        nodes.stop(2)
        with Connections(nodes.brokers[1].bootstrap_servers, "tests") as cluster:
            # Broker 1 catches up, and the move goes on waiting for broker 2.
            assert not reassign(cluster.any(), {("moving", 0): [1, 2]})
            wait_until(lambda: 1 in nodes.isr_of("moving", 0) and nodes.isr_of("stale", 0) == [3], "only broker 2 lags")
            nodes.stop(3)
            wait_until(lambda: nodes.isr_of("moving", 0) == [1], "only the new replica is in sync")
            cancel = f"reassign-partitions --cancel --reassignment-json-file {operator.file('moving', replicas=[1, 2])}"
            operator.warned(cancel, "moving: a cancellation leaves no replica that is known to be in sync")
            nodes.start(2)
            operator.warned("leader-election --election-type unclean --topic stale --partition 0", "records may be lost")
            assert not cluster.any().ask(UnregisterBrokerRequest(broker_id=3), UnregisterBrokerResponse).error_code
        logged = operator.logged().splitlines()
        assert "lonely-0" in next(line for line in logged if "holds the only complete copy" in line)
        assert "stale-0" in next(line for line in logged if "holds a replica, which nothing replaces" in line)


def test_unregistering_and_removing_a_voter_give_warnings(run: Run, tmp_path: Path) -> None:
    with Cluster(3, dynamic_quorum=True) as nodes:
        operator = Operator(nodes, run, tmp_path)
        leaving = next(node_id for node_id in (2, 3) if node_id != nodes.controller_id())
        nodes.stop(leaving)
        with Connections(nodes.healthiest_servers, "tests") as cluster:
            assert not cluster.any().ask(UnregisterBrokerRequest(broker_id=leaving), UnregisterBrokerResponse).error_code
            voter = next(
                voter for voter in quorum_of(cluster, controllers=False)[0].current_voters if voter.replica_id == leaving
            )
        assert f"node {leaving}: it stays a voter" in operator.logged()
        directory = uuid_to_base64(voter.replica_directory_id)
        removal = f"metadata-quorum remove-controller -i {leaving} --controller-directory-id={directory}"
        operator.warned(removal, f"node {leaving}: without it the quorum has 2 voter(s)")
