"""Consumer groups and share groups.

These are Kafka's consumer_test, consumer_protocol_migration_test, consumer_rolling_upgrade_test and share_consumer_test, and the
checks of consumer_group_command_test and share_group_command_test.

The tests are ports of Apache Kafka's system tests of those names, and run against tinykraft (our broker). `CLASSIC` and
`CONSUMER` (KIP-848) are the group protocols, and an `instance` makes a member static. `[:SHOWN]` only shortens the lists in
failure messages.
"""

from collections import Counter

import pytest
from system.clusters import KILL, STOP, SystemCluster
from system.ledger import SHOWN, check_delivery, redelivered, wait_for_assignment
from system.programs import CLASSIC, CONSUMER, COOPERATIVE, RANGE, ROUND_ROBIN, Consumer, Programs

TOPIC, GROUP = "numbers", "group"
PARTITIONS = 4


def rebalances(consumers: list[Consumer]) -> list[int]:
    """Return how often each consumer has had partitions revoked."""
    return [len(consumer.events("partitions_revoked")) for consumer in consumers]


def protocol_of_group(cluster: SystemCluster) -> str:
    rows = [line.split() for line in cluster.run_tool("consumer-groups", "--list", "--type").splitlines()]
    return next(row[1].lower() for row in rows if row[:1] == [GROUP])


@pytest.mark.parametrize("protocol", [CLASSIC, CONSUMER])
def test_a_group_keeps_its_assignment_while_each_broker_fails(start_cluster, programs: Programs, protocol: str) -> None:
    cluster = start_cluster()
    cluster.add_topic(TOPIC, PARTITIONS)
    producer = programs.producer(cluster.bootstrap_servers, TOPIC, "--repeating-keys", 100)
    consumers = [programs.consumer(cluster.bootstrap_servers, TOPIC, protocol, instance=name) for name in (None, "static")]
    wait_for_assignment(consumers, PARTITIONS)
    before = rebalances(consumers)
    for node_id, fault in ((1, KILL), (2, STOP), (3, KILL)):
        with cluster.failed(node_id, fault):
            for consumer in consumers:
                consumer.wait_for_progress()
    assert rebalances(consumers) == before

    # A static member gets its partitions back, and the other member notices nothing.
    static = consumers[1]
    partitions = static.partitions
    static.stop()
    consumers[1] = programs.consumer(cluster.bootstrap_servers, TOPIC, protocol, instance="static")
    consumers[1].wait_for_progress()
    assert (consumers[1].partitions, rebalances(consumers)[0]) == (partitions, before[0])

    described = cluster.run_tool("consumer-groups", "--describe", "--group", GROUP)
    rows = [line.split() for line in described.splitlines() if line.startswith(GROUP)]
    assert sorted((row[1], int(row[2])) for row in rows) == [(TOPIC, index) for index in range(PARTITIONS)]
    consumers[0].stop()
    wait_for_assignment(consumers[1:], PARTITIONS)
    check_delivery(cluster, TOPIC, producer, [static, *consumers])


@pytest.mark.parametrize(("assignor", "is_static"), [(RANGE, False), (COOPERATIVE, True)], ids=["eager", "cooperative, static"])
def test_a_group_migrates_to_the_new_protocol_and_back(start_cluster, programs: Programs, assignor: str, is_static: bool) -> None:
    cluster = start_cluster(1)
    cluster.add_topic(TOPIC, PARTITIONS)
    producer = programs.producer(cluster.bootstrap_servers, TOPIC, "--repeating-keys", 100)
    everyone: list[Consumer] = []

    def join(index: int, protocol: str) -> Consumer:
        instance = f"instance-{index}" if is_static else None
        everyone.append(programs.consumer(cluster.bootstrap_servers, TOPIC, protocol, instance=instance, assignors=assignor))
        return everyone[-1]

    members = [join(index, CLASSIC) for index in range(2)]
    wait_for_assignment(members, PARTITIONS)
    assert protocol_of_group(cluster) == CLASSIC
    # The group has the new protocol as long as one of its members uses it.
    for index, protocol, of_group in (
        (0, CONSUMER, CONSUMER),
        (1, CONSUMER, CONSUMER),
        (0, CLASSIC, CONSUMER),
        (1, CLASSIC, CLASSIC),
    ):
        members[index].stop()
        members[index] = join(index, protocol)
        wait_for_assignment(members, PARTITIONS)
        for member in members:
            member.wait_for_progress()
        assert protocol_of_group(cluster) == of_group
    check_delivery(cluster, TOPIC, producer, everyone)
    if not is_static:  # A cooperative member's commit is refused during a rebalance, so it may read a record again.
        assert redelivered(everyone)[:SHOWN] == []


def test_a_classic_group_changes_its_assignor_when_all_members_prefer_the_new_one(start_cluster, programs: Programs) -> None:
    cluster = start_cluster(1)
    cluster.add_topic(TOPIC, PARTITIONS)
    members = [programs.consumer(cluster.bootstrap_servers, TOPIC, assignors=RANGE) for _ in range(2)]
    # The assignment stays by range until the second member also prefers round robin.
    for index, expected in ((0, [[0, 1], [2, 3]]), (1, [[0, 2], [1, 3]])):
        wait_for_assignment(members, PARTITIONS)
        members[index].stop()
        members[index] = programs.consumer(cluster.bootstrap_servers, TOPIC, assignors=f"{ROUND_ROBIN},{RANGE}")
        wait_for_assignment(members, PARTITIONS)
        assert sorted(sorted(member.partitions) for member in members) == expected


def test_a_share_group_gets_each_record_and_none_after_its_acknowledgement(start_cluster, programs: Programs) -> None:
    cluster = start_cluster(3, {"group.share.record.lock.duration.ms": "15000"})
    cluster.add_topic(TOPIC)
    producer = programs.producer(cluster.bootstrap_servers, TOPIC, "--repeating-keys", 100, rate=50)
    consumers = [programs.share_consumer(cluster.bootstrap_servers, TOPIC, mode) for mode in ("sync", "auto")]
    for consumer in consumers:
        consumer.wait_for_progress()
    for node_id, fault in ((1, KILL), (2, STOP), (3, KILL)):
        with cluster.failed(node_id, fault):
            producer.wait_for_progress()
        for consumer in consumers:
            consumer.wait_for_progress()
    check_delivery(cluster, TOPIC, producer, consumers)

    # Each acknowledgement that the broker confirmed, as ((partition, offset), time). No record may have two.
    confirmed = [
        ((entry["partition"], offset), event["timestamp"])
        for consumer in consumers
        for event in consumer.events("offsets_acknowledged")
        for entry in event["partitions"]
        for offset in entry["offsets"]
        if event["success"]
    ]
    assert len(confirmed) > len(producer.acknowledged) / 2
    assert [position for position, count in Counter(position for position, _ in confirmed).items() if count > 1][:SHOWN] == []
    # No record may be delivered after its confirmation. 2**63 stands for "never confirmed".
    confirmed_at = dict(confirmed)
    records = [record for consumer in consumers for record in consumer.records]
    late = [
        record for record in records if record["timestamp"] > confirmed_at.get((record["partition"], record["offset"]), 2**63)
    ]
    assert late[:SHOWN] == []

    assert cluster.run_tool("share-groups", "--list").split() == [GROUP]
    members = cluster.run_tool("share-groups", "--describe", "--group", GROUP, "--members")
    assert sum(line.startswith(GROUP) for line in members.splitlines()) == len(consumers)
