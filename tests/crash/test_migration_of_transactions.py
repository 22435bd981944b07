"""Three brokers become Apache Kafka one by one and come back, while transactions of both protocols are open.

Every node leads a partition of each topic and coordinates a producer of each client, so in a mixed cluster markers and
verification pass between the two kinds in both directions.

librdkafka speaks the old transaction protocol, and Java version 2 (KIP-890). `Producers.do(transactional id, step, …)` performs
one step of a transaction, and `visible` returns the values that a consumer can read in each partition.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import cycle
from pathlib import Path

import pytest
from conformance.dump_log import dump_log_problems
from crash.either_kind import KAFKA, OURS, EitherKind
from crash.mixed_load import run
from crash.stepwise import PARTITIONS, Librdkafka, Producers, committed_offset, java_producers, visible
from tinykraft.testing.cluster import Cluster
from waiting import wait_until

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1500)]
SETTINGS = {
    "process.roles": "broker,controller",
    "controller.listener.names": "CONTROLLER",
    "transaction.state.log.replication.factor": "3",
    "transaction.state.log.min.isr": "2",
    "transaction.state.log.num.partitions": str(PARTITIONS),
    "offsets.topic.num.partitions": str(PARTITIONS),
}
# Two topics. Transactions on the first stay open while one node changes, and those on the second while all three do.
SHORT, LONG = "short", "long"


@dataclass
class Transactions:
    """Producers that write to one topic together, and the checks of that topic's content."""

    servers: str
    topic: str
    producers: dict[str, Producers]  # By transactional id.
    sent: list[tuple[str, str]] = field(default_factory=list)  # (transaction, value); a transaction is named "id/round".
    committed: list[str] = field(default_factory=list)
    offsets: dict[str, int] = field(default_factory=dict)
    rounds: int = 0

    def begin(self) -> None:
        """Open a transaction for each producer, with some records and a consumer offset."""
        self.rounds += 1
        for name, client in self.producers.items():
            client.do(name, "begin")
            # One partition is left for later: then the coordinator has to add it.
            self._send(name, range(1, PARTITIONS))
            client.do(name, "offset", self.topic, self.rounds)

    def _send(self, name: str, partitions: range) -> None:
        for index in partitions:
            value = f"{name}/{self.rounds}/{len(self.sent)}/{index}"
            self.producers[name].do(name, "send", self.topic, index, value)
            self.sent.append((f"{name}/{self.rounds}", value))

    def end(self) -> None:
        """Write more records, and end all transactions: every second producer commits and the rest abort, by turns."""
        for name in self.producers:
            self._send(name, range(PARTITIONS))
        assert visible(self.servers, self.topic) == self._values(self.committed), "an open transaction is visible"
        self._check_offsets("read_uncommitted")
        for (name, client), number in zip(self.producers.items(), cycle((self.rounds, self.rounds + 1))):
            client.do(name, "commit" if number % 2 else "abort")
            if number % 2:
                self.committed.append(f"{name}/{self.rounds}")
                self.offsets[name] = self.rounds
        # The markers are written after EndTxn is answered, so the records become visible a little later.
        wait_until(lambda: visible(self.servers, self.topic) == self._values(self.committed), "exactly the committed records")
        self._check_offsets("read_committed")

    def check(self) -> None:
        assert visible(self.servers, self.topic) == self._values(self.committed)
        assert visible(self.servers, self.topic, "read_uncommitted") == self._values([value for value, _ in self.sent])

    def _check_offsets(self, isolation: str) -> None:
        found = {name: committed_offset(self.servers, name, self.topic, isolation) for name in self.producers}
        assert found == {name: self.offsets.get(name) for name in self.producers}

    def _values(self, transactions: list[str]) -> list[list[str]]:
        values = [value for transaction, value in self.sent if transaction in transactions]
        return [[value for value in values if value.endswith(f"/{index}")] for index in range(PARTITIONS)]


@pytest.fixture
def nodes(kafka_jars: str, tmp_path: Path) -> Iterator[tuple[Cluster, EitherKind]]:
    with Cluster(3, SETTINGS, tmp_path) as cluster, EitherKind(cluster) as either:
        for topic in (SHORT, LONG):
            assert run(cluster, "topics", "--create", "--topic", topic, "--replica-assignment", "1:2:3,2:3:1,3:1:2") == 0
        try:
            yield cluster, either
        finally:
            print("\n".join(f"--- node {node_id}, {kind}\n{either.log_tail(node_id)}" for node_id, kind in either.kinds.items()))


def spread_leaders(cluster: Cluster) -> bool:
    """Elect the preferred leaders, and return whether all of them lead."""
    run(cluster, "leader-election", "--election-type", "preferred", "--all-topic-partitions")
    return all(state.leader_id == state.replica_nodes[0] for topic in cluster.metadata().topics for state in topic.partitions)


@pytest.mark.parametrize("kill", [False, True], ids=["stopped", "killed"])
def test_transactions_begun_on_one_broker_implementation_end_on_the_other(nodes: tuple[Cluster, EitherKind], kill: bool) -> None:
    cluster, either = nodes
    servers = cluster.bootstrap_servers
    with java_producers(servers) as java:
        clients: dict[str, Producers] = {"java": java, "librdkafka": Librdkafka(servers)}

        def transactions(topic: str) -> Transactions:
            # Consecutive ids hash to consecutive partitions, and so to different coordinators.
            ids = {f"{topic}-{kind}-{number}": client for kind, client in clients.items() for number in range(PARTITIONS)}
            return Transactions(servers, topic, ids)

        short, long = transactions(SHORT), transactions(LONG)
        for kind in (KAFKA, OURS):
            long.begin()
            for node_id in either.in_order():
                short.begin()
                either.change(node_id, kind, kill=kill)
                wait_until(lambda: spread_leaders(cluster), "every node leads its partitions")
                short.end()
                short.check()
            wait_until(lambda: run(cluster, "migrate", "check", "--back") == 0, "nothing stands in the way back")
            long.end()
            long.check()
    for stopped_id in cluster.ids:
        cluster.stop(stopped_id)
    assert dump_log_problems(*(cluster.brokers[node_id].data for node_id in cluster.ids)) == []
