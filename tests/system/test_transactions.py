"""Exactly-once copying while brokers and copiers are killed: Kafka's transactions_test and group_mode_transactions_test.

A copier is Kafka's TransactionalMessageCopier. It copies an input partition to the output in transactions of a given size, and
aborts about a third on purpose. In group mode, a consumer group assigns the partitions. `start_cluster` starts tinykraft brokers,
and `programs` Kafka's Java test clients.
"""

import pytest
from system.clusters import KILL
from system.ledger import check_log, read_log, values_by_partition
from system.programs import Program, Programs

INPUT, OUTPUT = "input", "output"
PARTITIONS = 2
RECORDS = 16_000


def wait_for_commit(copier: Program) -> None:
    def copied() -> int:
        # The copier's JSON status lines have no event name.
        return max((status["totalProcessed"] for status in copier.events("")), default=0)

    before = copied()
    copier.wait_for(lambda: copied() > before, "it commits another transaction")


@pytest.mark.parametrize("in_group", [False, True], ids=["assigned partitions", "group mode"])
def test_each_record_is_copied_once_and_in_order(start_cluster, programs: Programs, in_group: bool) -> None:
    cluster = start_cluster(3, {"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000"})
    for topic in (INPUT, OUTPUT):
        cluster.add_topic(topic, PARTITIONS)
    seed = programs.producer(cluster.bootstrap_servers, INPUT, "--max-messages", RECORDS, "--repeating-keys", 100, rate=-1)
    seed.finish()
    expected = values_by_partition(check_log(cluster, INPUT, seed))

    def start_copier(index: int, size: int) -> Program:
        mode = ["--group-mode", "--use-group-metadata"] if in_group else []
        return programs.copier(cluster.bootstrap_servers, INPUT, OUTPUT, index, size, *mode)

    # Small transactions make the input last until the faults are over, and keep a transaction open nearly all the time.
    copiers = [start_copier(index, 2) for index in range(PARTITIONS)]
    coordinator = cluster.transaction_coordinator_of("copier-0")
    for node_id in (coordinator, coordinator % 3 + 1):  # The coordinator, and then the next broker.
        for copier in copiers:
            wait_for_commit(copier)
        with cluster.failed(node_id, KILL):
            wait_for_commit(copiers[0])
    for copier in copiers:
        wait_for_commit(copier)
        copier.kill()

    # A copier in a group ends when it has copied what it got in one rebalance, so one alone takes all partitions.
    for copier in [start_copier(index, 750) for index in range(1 if in_group else PARTITIONS)]:
        copier.finish()
    assert values_by_partition(read_log(cluster, OUTPUT)) == expected
    assert len(read_log(cluster, OUTPUT, "read_uncommitted")) > RECORDS, "no transaction was aborted"
