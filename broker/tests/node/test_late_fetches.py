"""Tests that replication keeps working when a leader gets a follower's fetch that is late, repeated or from another process.

A leader keeps a fetch session for each follower, and rechecks all its partitions every `RECHECK_MS`. `network.pause()` keeps a
node from fetching.
"""

from typing import Any

import pytest
from tinykraft.client import ClientConnection
from tinykraft.replication.follower_session import RECHECK_MS
from tinykraft.replication.partition import Partition
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic, ReplicaState

from .machines import IDS, Machines

WAIT_MS = 3000
NO_SESSION, NEW_SESSION = -1, 0  # Values of a Fetch request's session epoch.
# Far less than replica.fetch.wait.max.ms: no write waits for a follower's next fetch.
PROMPT_MS = 100


def leader_replica(machines: Machines) -> Partition:
    return machines[machines.partition().leader].broker.services.replicas.find("t", 0)


def followers(machines: Machines) -> list[int]:
    return [node_id for node_id in IDS if node_id != machines.partition().leader]


def send_follower_fetch(
    machines: Machines, replica_id: int, offset: int, version: int, session_epoch: int = NO_SESSION, later_by: int = 0
) -> tuple[ClientConnection, list[Any]]:
    """Send the leader a Fetch in a follower's name, and return its new connection and the list for its response.

    `later_by` is added to the follower's broker epoch, to imitate an earlier or later process of that broker.
    """
    partition = leader_replica(machines)
    wanted = [FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=1 << 20)]
    # Topic ids replace names in version 13.
    topic = FetchTopic(topic_id=partition.topic_id) if version >= 13 else FetchTopic(topic="t")
    topic.partitions = wanted
    request = FetchRequest(max_wait_ms=WAIT_MS, min_bytes=1, session_epoch=session_epoch, topics=[topic])
    if version >= 15:  # Version 15 adds the broker epoch.
        epoch = machines[replica_id].broker.lifecycle.epoch + later_by
        request.replica_state = ReplicaState(replica_id=replica_id, replica_epoch=epoch)
    else:
        request.replica_id = replica_id
    responses: list[Any] = []
    connection = ClientConnection(machines.client, machines.time, machines[machines.partition().leader].host, 9092, "late")
    connection.submit(request, 2 * WAIT_MS, responses.append, version_max=version)
    return connection, responses


def assert_prompt(machines: Machines) -> None:
    """Check that a write with acks=all is acknowledged at once, and that the ISR is complete."""
    began = machines.time.now_ms
    assert machines.produce() is ErrorCode.NONE
    assert machines.time.now_ms - began < PROMPT_MS
    assert len(machines.partition().isr) == len(IDS)


@pytest.mark.full
@pytest.mark.parametrize(
    ("version", "session_epoch", "later_by"),
    [
        (4, NO_SESSION, 0),
        (12, NEW_SESSION, 0),
        (17, NO_SESSION, 0),
        (17, NEW_SESSION, 0),
        (17, NEW_SESSION, -1),
        (17, NO_SESSION, 1000),
    ],
)
def test_write_after_a_stale_fetch_is_acknowledged_at_once(
    machines: Machines, version: int, session_epoch: int, later_by: int
) -> None:
    for beyond_end in (0, -1, 5):
        for ending in ("is answered", "waits", "is closed"):
            machines.run(1200)
            offset = leader_replica(machines).log.log_end_offset + beyond_end
            connection, responses = send_follower_fetch(
                machines, followers(machines)[0], offset, version, session_epoch, later_by
            )
            machines.run(WAIT_MS + 100 if ending == "is answered" else 20)
            assert responses or ending != "is answered"
            if ending == "is closed":
                connection.close()
                machines.run(20)
            assert_prompt(machines)


def test_an_old_offset_does_not_hold_the_high_watermark(machines: Machines) -> None:
    """No further record is written that would make the follower report its offset again."""
    first, second = followers(machines)
    machines[second].network.pause()
    assert machines.produce(acks=1) is ErrorCode.NONE
    machines.run(1200)
    send_follower_fetch(machines, first, 0, 17)
    machines.run(20)
    machines[second].network.resume()
    assert machines.until(lambda: leader_replica(machines).high_watermark == 2) <= 600


@pytest.mark.ci
@pytest.mark.parametrize(("version", "later_by"), [(4, 0), (17, -1), (17, 1000)])
def test_fetch_from_another_process_does_not_advance_the_high_watermark(machines: Machines, version: int, later_by: int) -> None:
    slow = followers(machines)[0]
    machines[slow].network.pause()
    assert machines.produce(acks=1) is ErrorCode.NONE
    send_follower_fetch(machines, slow, 2, version, later_by=later_by)
    machines.run(500)
    assert leader_replica(machines).high_watermark == 1


def test_periodic_recheck_finds_a_change_that_a_session_missed(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    machines.run(1200)
    # Sessions are no longer told of new records.
    monkeypatch.setattr("tinykraft.replication.follower_session.FollowerSession.changed", lambda session, keys: None)
    assert machines.produce(timeout_ms=RECHECK_MS + 1000) is ErrorCode.NONE


def test_a_follower_that_fetches_and_does_not_advance_leaves_the_isr(monkeypatch: pytest.MonkeyPatch) -> None:
    """Fetches that do not cover the partition must not count as progress for it."""
    machines = Machines(replica_lag_time_max_ms="2000")
    machines.start()
    machines.create()
    machines.wait_until_in_sync()
    machines.run(1200)
    stuck = followers(machines)[0]
    # Make the leader forget this follower's session, so that its fetches no longer cover the partition.
    monkeypatch.setattr(
        type(leader_replica(machines).sessions[stuck]), "recheck", lambda session, keys, now_ms: None, raising=False
    )
    del leader_replica(machines).sessions[stuck]
    assert machines.produce(acks=1) is ErrorCode.NONE
    assert machines.until(lambda: stuck not in machines.partition().isr) <= 3100
    leader = leader_replica(machines).leader
    assert leader is not None
    assert leader.followers[stuck].lag_ms(1, machines.time.now_ms) > 2000


@pytest.mark.ci
@pytest.mark.parametrize("version", [4, 7, 11])
def test_fetch_version_without_diverging_epoch_gets_offset_out_of_range(machines: Machines, version: int) -> None:
    _, responses = send_follower_fetch(machines, followers(machines)[0], leader_replica(machines).log.log_end_offset + 5, version)
    machines.until(lambda: bool(responses))
    assert responses[0].responses[0].partitions[0].error_code == ErrorCode.OFFSET_OUT_OF_RANGE
