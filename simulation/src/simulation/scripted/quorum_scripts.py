"""Scripts in which a node loses its disk, or hears nothing from the quorum while it goes on replicating."""

from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.scripted.transaction_scenario import ScriptedTransactions
from simulation.transactions.worker import GROUP, Moment

# Several election time-outs.
ELECTIONS_MS = 5000
# In the logs of coordinators: a broker's session and six seconds (docs/adr/0052).
MARKER_RETENTION_MS = 9000


def controller_loses_its_disk(run: ScriptedCluster) -> None:
    """The other voters are up, so it heals by itself."""
    controller = run.controller
    run.kill(controller)
    run.replace_disk(controller)
    controller.start()
    run.wait_until("it is back in all ISRs", lambda: not run.audit.budget.wiped)


def voter_loses_its_disk_while_another_lags(run: ScriptedCluster) -> None:
    """The only voter that has all committed metadata starts last."""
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
    """It does not learn that another replica has died in a transaction. That one returns, and has to get the abort from it."""
    key = run.offsets_partition(GROUP)
    leader, (stale, *_, away) = run.leader(key), run.followers(key)
    run.application.is_supervised = True
    run.cut_off_from_quorum(stale)
    # Clients that asked it would be sent to former leaders, and write too little for the log to be compacted.
    run.turn_clients_away(stale)
    run.wait_until("it is fenced", lambda: run.is_fenced(stale))
    run.let_commit(run.application.workers[1])
    worker = run.application.workers[1]
    transaction = run.stop(worker, Moment.ENDING)
    run.wait_until("all have the offsets of the transaction", lambda: run.log(away, key).end == run.log(leader, key).end)
    run.kill(away)
    worker.aborts, worker.stops_at = 1, None
    run.wait_until("the transaction has ended", lambda: worker.left or worker.transaction is not transaction)
    worker.aborts = 0
    # One round of compaction gives the marker its time, and a later one may remove it.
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
FIVE_WITH_TRANSACTIONS = (replica_with_stale_metadata_compacts_and_leads,)
