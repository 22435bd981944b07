"""Fault scripts for a simulated cluster with Kafka transactions: broker failures, zombie workers and delayed requests.

Each function drives the cluster into one dangerous situation, in which the simulation's general invariants must hold. A worker is
an exactly-once client, and `run.stop(worker, moment)` pauses it at that point of its transaction. Setting its `stops_at` to None
or to a later moment resumes it. Worker 0 uses the older transaction protocol, and worker 1 version 2 (KIP-890). A "marker" is the
control record that commits or aborts a transaction in a partition.
"""

import posixpath
from typing import Any

from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.messages.end_txn import EndTxnRequest
from tinykraft_wire.protocol.messages.produce import ProduceRequest

from simulation.disk_view import checkpoint
from simulation.oracle import RECOVERY_POINTS
from simulation.replicas import LATEST  # the name of the compacted topic that the workers write to
from simulation.scripted.transaction_scenario import ScriptedTransactions
from simulation.transactions.worker import GROUP, OUTPUTS, TIMEOUTS, Moment
from simulation.world import DATA

SERVED_MS = 100  # several round trips, but less than any timeout

# Brokers.


def leader_dies_with_an_unreplicated_marker(run: ScriptedTransactions) -> None:
    """Isolate a leader with an unreplicated marker, let readers fetch from that leader for a while, and then kill it."""
    other, worker = run.application.workers
    run.stop(other, Moment.BEGUN)
    key = run.first_partition(run.stop(worker, Moment.ENDING))
    leader = run.leader(key)
    worker.stops_at = None
    run.wait_for_marker(key)
    run.isolate(leader)
    run.let_pass(TIMEOUTS.fetch_wait_ms + SERVED_MS)
    run.kill(leader)
    run.wires.heal()
    run.wait_for_new_leader(key, leader)


def coordinator_dies_before_the_markers(run: ScriptedTransactions) -> None:
    """Kill the coordinator once its decision to commit is replicated, so that the next one must write the markers."""
    other, worker = run.application.workers
    run.stop(other, Moment.BEGUN)
    run.stop(worker, Moment.ENDING)
    run.let_pass(SERVED_MS)
    key = run.state_partition(worker)  # the partition of `__transaction_state` that has its transactional id
    coordinator = run.leader(key)
    worker.stops_at = Moment.ENDED
    end = run.log(coordinator, key).end
    run.wait_until("all replicas have the decision", lambda: all(run.log(host, key).end > end for host in run.hosts))
    run.kill(coordinator)
    # The worker waits, because the markers of its next transaction would also end this one, and hide that they were missing.
    run.wait_until("the next coordinator has answered", lambda: worker.stands_at is Moment.ENDED)
    run.let_read_all()  # the `read_committed` consumers read and check everything again
    run.let_commit(worker)


def group_coordinator_dies_after_an_abort(run: ScriptedTransactions) -> None:
    """Kill the group coordinator, so that the next one loads aborted offsets and the offsets of an open transaction."""
    aborting, waiting = run.application.workers
    key = run.offsets_partition(GROUP)
    run.stop(aborting, Moment.ENDING)
    run.stop(waiting, Moment.ENDING)
    run.abort(aborting)
    run.let_pass(SERVED_MS)
    coordinator = run.leader(key)
    run.kill(coordinator)
    run.wait_for_new_leader(key, coordinator)
    run.let_commit(aborting)


def power_fails_after_an_abort(run: ScriptedTransactions) -> None:
    """Cut the power once an abort marker is below the leader's recovery point, so that recovery skips its segment."""
    worker = run.application.workers[1]
    key = run.first_partition(run.abort(worker))
    run.let_commit(worker)
    leader = run.leader(key)
    end = run.log(leader, key).end

    def recovery_point() -> int:  # the offset below which the leader's log is fsynced, by its checkpoint file
        file: Any = leader.storage.inside(DATA).get(posixpath.basename(RECOVERY_POINTS))
        return checkpoint({"": bytes(file.content)}, "").get((OUTPUTS, key[1]), 0) if file is not None else 0

    run.wait_until("the recovery point is beyond the marker", lambda: recovery_point() > end)
    run.let_pass(SERVED_MS)
    run.cut_power(leader)
    run.wait_for_new_leader(key, leader)


def markers_are_compacted_while_a_follower_is_away(run: ScriptedTransactions) -> None:
    """Compact while a follower that has a transaction's records, but not its abort marker, is down. Then let it lead."""
    worker, key = run.application.workers[1], run.key_of(LATEST, 0)
    run.stop(worker, Moment.ENDING)
    leader, away = run.leader(key), run.followers(key)[0]
    run.kill(away)
    run.abort(worker)
    run.let_commit(worker)
    run.wait_for_more("rounds of compaction", lambda: run.log(leader, key).compactions, 4)
    away.start()
    run.wait_until("it is in sync", lambda: away in run.isr(key))
    run.kill(leader)
    run.wait_for_new_leader(key, leader)
    run.let_read_all()


# Workers.


def workers_die_in_their_transactions(run: ScriptedTransactions) -> None:
    """Kill all workers without replacing them, so that only the transaction timeout unblocks the readers."""
    for worker in run.application.workers:
        run.stop(worker, Moment.ENDING)
    for worker in run.application.workers:
        worker.kill()
    run.let_read_all()


def workers_come_back_as_zombies(run: ScriptedTransactions) -> None:
    """Pause workers at each moment of a transaction, and resume them after their successors have processed the same inputs."""
    for moment in (Moment.BEGUN, Moment.PARTLY_WRITTEN, Moment.WRITTEN, Moment.ENDING):
        for number in range(len(run.application.workers)):
            zombie = run.application.workers[number]
            run.stop(zombie, moment)
            successor = run.application.replace(number)
            run.stop(successor, Moment.ENDED)
            zombie.stops_at = None
            run.wait_until(f"{zombie.name} has given up", lambda zombie=zombie: zombie.left)  # type: ignore[misc]
            successor.stops_at = None


# Late requests.


def marker_overtakes_a_write(run: ScriptedTransactions) -> None:
    """Delay the coordinator's verification of a late write until the leader has the abort marker of the same epoch."""
    worker, other = run.application.workers
    run.stop(other, Moment.BEGUN)
    # A leader that is also the coordinator verifies a write without a request that could be delayed. So skip transactions until
    # one begins with a partition (`key`) that another broker leads.
    while run.leader(key := run.first_partition(run.stop(worker, Moment.BEGUN))) is run.leader(run.state_partition(worker)):
        pass
    recent_requests = run.application.late.kept[worker.producer.transactional_id]  # recorded for a replay
    recent_requests.clear()
    worker.is_delayed = 1  # with probability 1, its next write is not sent, but recorded, and times out
    run.stop(worker, Moment.ENDING)
    worker.is_delayed = 0
    with run.responses_held(ApiKey.ADD_PARTITIONS_TO_TXN) as is_asked:
        run.deliver_late([sent for sent in recent_requests if isinstance(sent.request, ProduceRequest)])
        run.wait_until("the leader has asked the coordinator", is_asked)
        run.let_pass(SERVED_MS)
        worker.stops_at = Moment.ENDED
        run.wait_for_marker(key)
    run.wait_for_late_requests()
    run.let_commit(worker)


def commit_arrives_again_in_the_next_transaction(run: ScriptedTransactions) -> None:
    """Replay a commit of protocol version 2 when the next transaction has written to one partition."""
    worker = run.application.workers[1]
    run.stop(worker, Moment.ENDED)
    recent_requests = run.application.late.kept[worker.producer.transactional_id]
    commit = [sent for sent in recent_requests if isinstance(sent.request, EndTxnRequest)][-1]
    run.stop(worker, Moment.PARTLY_WRITTEN)
    run.deliver_late([commit])
    run.wait_for_late_requests()
    run.let_pass(SERVED_MS)
    run.let_commit(worker)


SCRIPTS = (
    leader_dies_with_an_unreplicated_marker,
    coordinator_dies_before_the_markers,
    group_coordinator_dies_after_an_abort,
    power_fails_after_an_abort,
    markers_are_compacted_while_a_follower_is_away,
    workers_die_in_their_transactions,
    workers_come_back_as_zombies,
    marker_overtakes_a_write,
    commit_arrives_again_in_the_next_transaction,
)
