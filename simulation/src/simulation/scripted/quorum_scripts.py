"""Fault scripts in which a node of a simulated cluster loses its disk, or is cut off from the quorum while it still replicates.

Each function drives the cluster into one dangerous situation, in which the simulation's general invariants must hold.
`run.wait_until` and `run.let_pass` advance the simulated time.
"""

from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.scripted.transaction_scenario import ScriptedTransactions
from simulation.transactions.worker import GROUP, Moment  # the workers' consumer group, and points in a transaction

ELECTIONS_MS = 5000  # several election timeouts
# How long transaction markers stay in the coordinators' logs: a broker session plus six seconds (ADR 0052).
MARKER_RETENTION_MS = 9000


def controller_loses_its_disk(run: ScriptedCluster) -> None:
    """Restart the controller with an empty disk. The other voters are up, so it must recover by itself."""
    controller = run.controller
    run.kill(controller)
    run.replace_disk(controller)
    controller.start()
    run.wait_until("it is back in all ISRs", lambda: not run.audit.budget.wiped)  # hosts with a new disk, until they are in sync


def voter_loses_its_disk_while_another_lags(run: ScriptedCluster) -> None:
    """Start a voter with an empty disk and a lagging one, before the only voter that has all committed metadata."""
    complete = run.controller
    wiped, lagging = run.others(complete)
    run.kill(lagging)
    run.wait_until("metadata is committed without it", lambda: run.is_fenced(lagging))
    run.kill(complete)
    run.kill(wiped)
    run.replace_disk(wiped)
    wiped.start()
    lagging.start()
    run.let_pass(ELECTIONS_MS)


def replica_with_stale_metadata_compacts_and_leads(run: ScriptedTransactions) -> None:
    """Check that a replica with stale metadata keeps an abort marker that a dead replica still needs.

    `stale` is cut off from the quorum, so it does not learn that `away` dies during a transaction. It compacts its log, becomes
    the leader, and must still have the transaction's abort marker when `away` returns.
    """
    key = run.offsets_partition(GROUP)
    leader, (stale, *_, away) = run.leader(key), run.followers(key)
    run.application.is_supervised = True  # workers (exactly-once clients) that end are replaced
    run.cut_off_from_quorum(stale)
    # Clients that asked `stale` would be sent to former leaders, and write too little for the log to be compacted.
    run.turn_clients_away(stale)
    run.wait_until("it is fenced", lambda: run.is_fenced(stale))
    run.let_commit(run.application.workers[1])
    worker = run.application.workers[1]
    transaction = run.stop(worker, Moment.ENDING)  # pauses the worker just before it ends its transaction
    run.wait_until("all have the offsets of the transaction", lambda: run.log(away, key).end == run.log(leader, key).end)
    run.kill(away)
    worker.aborts, worker.stops_at = 1, None  # resumes the worker, which aborts with probability 1
    run.wait_until("the transaction has ended", lambda: worker.left or worker.transaction is not transaction)
    worker.aborts = 0
    # One compaction round sets the marker's delete horizon, and a later one may remove the marker.
    run.wait_for_more("rounds of compaction", lambda: run.log(stale, key).compactions, 2)
    run.let_pass(MARKER_RETENTION_MS)
    run.wait_for_more("rounds of compaction", lambda: run.log(stale, key).compactions, 2)
    run.wires.heal()
    run.resume_replication(stale)
    run.wait_until("it is in sync", lambda: not run.is_fenced(stale) and stale in run.isr(key))
    run.kill(leader)
    run.wait_until("it leads", lambda: run.audit.view.partitions[key].leader == run.id_of(stale))
    away.start()
    run.wait_until("the other is in sync", lambda: away in run.isr(key))


SCRIPTS = (controller_loses_its_disk, voter_loses_its_disk_while_another_lags)
FIVE_WITH_TRANSACTIONS = (replica_with_stale_metadata_compacts_and_leads,)  # needs five nodes and the workers
