"""Runs every kind of client at once against a cluster whose nodes are being replaced, and checks each client's guarantees.

Idempotent producers and a classic group (`chaos_load`), a consumer group and a share group (`group_readers`), an exactly-once
application (`exactly_once`), and a transaction that stays open during each change (`stepwise`).
"""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from confluent_kafka.admin import AdminClient, NewTopic
from crash import chaos_load, exactly_once, stepwise
from crash.chaos_check import settle
from crash.chaos_load import QUIET, TOPIC, Load
from crash.exactly_once import Application, python_worker
from crash.group_readers import Member, Sharer
from tinykraft.cli import main as cli
from tinykraft.testing import Cluster
from waiting import TIMEOUT_SECONDS, wait_until

SETTINGS = {
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "share.coordinator.state.topic.num.partitions": "3",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "500",
    "replica.high.watermark.checkpoint.interval.ms": "500",
    **{f"group.{kind}{bound}.heartbeat.interval.ms": "500" for kind in ("consumer", "share") for bound in ("", ".min")},
}
# The topic of the transactions that stay open.
SPANNING = "spanning"
# Records of each writer. On a busy machine the application would not catch up with many more.
PER_SECOND = 20
SHARE_GROUP = "sharers"
TOPICS = {
    TOPIC: chaos_load.PARTITIONS,
    SPANNING: stepwise.PARTITIONS,
    **dict.fromkeys([exactly_once.INPUT, *exactly_once.OUTPUTS], exactly_once.PARTITIONS),
}


def run(cluster: Cluster, command: str, *arguments: str) -> int:
    """Run a `tinykraft` command, and return its exit status."""
    return cli.main([command, "--bootstrap-server", cluster.bootstrap_servers, *arguments])


class MixedLoad:
    """Creates the topics and starts every kind of client. The clients end with `stack`."""

    def __init__(self, cluster: Cluster, directory: Path, stack: ExitStack) -> None:
        self._cluster, servers = cluster, cluster.bootstrap_servers
        # The offset that each spanning transaction has committed for its group, which nobody uses again; None if it aborted.
        self._offsets: dict[str, int | None] = {}
        admin = AdminClient({"bootstrap.servers": servers, **QUIET})
        for future in admin.create_topics([NewTopic(name, count, 3) for name, count in TOPICS.items()]).values():
            future.result(TIMEOUT_SECONDS)
        assert run(cluster, "configs", "--alter", "--group", SHARE_GROUP, "--add-config=share.auto.offset.reset=earliest") == 0
        # By default a client may keep its list of brokers for five minutes, in which a test can replace all of them.
        self._ledger = Load(servers, dense=False, per_second=PER_SECOND, short_timeouts=True)
        stack.callback(self._ledger.end)
        self._ledger.start()
        self._application = Application(cluster, python_worker("copy_librdkafka.py"), directory, PER_SECOND)
        stack.callback(self._application.close)
        self._readers = [stack.enter_context(Member(servers, "members", TOPIC))]
        self._readers.append(stack.enter_context(Sharer(servers, SHARE_GROUP, TOPIC)))
        self.progress()

    def progress(self) -> None:
        """Wait until every kind of client has finished something new."""

        def counts() -> list[int]:
            assert self._problems() == []
            return [*self._ledger.committed, *(len(reader.done) for reader in self._readers)]

        before = counts()
        self._application.catch_up()
        wait_until(lambda: all(new > old for new, old in zip(counts(), before, strict=True)), f"the groups pass {before}")

    @contextmanager
    def change(self) -> Iterator[None]:
        """Keep a transaction open during the block. Every second one is aborted. Then check those of all changes so far."""
        number = len(self._offsets)
        name, commits = f"{SPANNING}-{number}", number % 2 == 0
        producers = stepwise.Librdkafka(self._cluster.bootstrap_servers)
        producers.do(name, "begin")
        for index in range(stepwise.PARTITIONS):
            producers.do(name, "send", SPANNING, index, name)
        producers.do(name, "offset", SPANNING, number + 1)
        yield
        producers.do(name, "commit" if commits else "abort")
        self._offsets[name] = number + 1 if commits else None
        self.check_spanning_transactions()
        self.progress()

    def check_spanning_transactions(self) -> None:
        """Check that new clients see the records and offsets of the committed transactions only."""
        servers = self._cluster.bootstrap_servers
        expected = [[name for name, offset in self._offsets.items() if offset]] * stepwise.PARTITIONS
        wait_until(lambda: stepwise.visible(servers, SPANNING) == expected, f"only {expected[0]} are visible")
        assert {name: stepwise.committed_offset(servers, name, SPANNING) for name in self._offsets} == self._offsets

    def finish(self) -> None:
        """Stop writing. Every acknowledged record is there once, and every group has got all of them."""
        self._application.finish()
        total = sum(map(len, settle(self._cluster, self._ledger)))
        for reader in self._readers:
            # An acknowledgement whose response was lost may have counted, so `done` can lack some.
            wait_until(lambda reader=reader: len(reader.seen) == total, f"{reader.name} got all {total} records")
        assert self._problems() == []
        print(f"{total} records in the ledger, {self._application.feeder.sent.total()} copied in transactions", flush=True)

    def _problems(self) -> list[str]:
        return [*self._ledger.failed, *(problem for reader in self._readers for problem in reader.problems)]
