"""Defines the kinds of simulation runs with transactions: their broker settings and their faults.

A "kind" is a named configuration (`./board simulate --kind`). `KINDS` maps each kind to the names of the faults that it injects.
"""

from simulation import alone, cluster  # the basic kinds for a single broker and for a cluster

SETTINGS = {
    "transaction.state.log.num.partitions": str(cluster.OFFSETS_PARTITIONS),
    # Small enough that the coordinators' logs are compacted every few transactions.
    "transaction.state.log.load.buffer.size": "20000",
    "offsets.load.buffer.size": "10000",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "500",
    # Abandoned transactional ids expire within a run, and so do some that a fault keeps idle.
    "transactional.id.expiration.ms": "5000",
    "transaction.remove.expired.transaction.cleanup.interval.ms": "1000",
    "group.min.session.timeout.ms": "2000",
    "log.cleaner.backoff.ms": "1000",
    "replica.high.watermark.checkpoint.interval.ms": "1000",
}
# On five nodes the workers must be able to go on while one replica is dead and another is cut off from the quorum.
KIND_SETTINGS = {"transactions-five": {"default.replication.factor": "4"}}
CLUSTER_KINDS = {
    "transactions": cluster.KINDS["cluster"],
    "transactions-disk": cluster.KINDS["cluster-disk"],
    "transactions-flushed": cluster.KINDS["cluster-flushed"],
    "transactions-five": cluster.KINDS["cluster-five"],
}
ALONE_KINDS = {"transactions-alone": alone.KINDS["everything"]}
KINDS = CLUSTER_KINDS | ALONE_KINDS
FAULTS_UNTIL_MS = 12_000  # the simulated time at which the faults end
# Five-node runs are longer: a node must be cut off from the quorum for long before it would compact away transaction markers.
FIVE_FAULTS_UNTIL_MS = 30_000
# The longest network delay. A transaction takes about twenty round trips, and must fit into its timeout.
DELAY_MS_MAX = 8
# A run continues after the faults until it has this many committed transactions.
COMMITS_MIN = 12
