"""Defines the kinds of simulation runs with consumer groups and share groups: their broker settings and their faults.

A "kind" is a named configuration (`./board simulate --kind`). `KINDS` maps each kind to the names of the faults that it injects.
"""

from simulation import alone, cluster  # the basic kinds for a single broker and for a cluster

SESSION_MS, HEARTBEAT_MS = 2000, 400  # the members' session timeout and heartbeat interval
LOCK_MS, DELIVERY_LIMIT = 1200, 4  # how long a share group locks a record for a member, and how often it delivers one
SETTINGS = {
    "group.min.session.timeout.ms": str(SESSION_MS),
    **{f"group.{kind}.session.timeout.ms": str(SESSION_MS) for kind in ("consumer", "share")},
    **{f"group.{kind}.heartbeat.interval.ms": str(HEARTBEAT_MS) for kind in ("consumer", "share")},
    **{f"group.{kind}.assignment.interval.ms": "200" for kind in ("consumer", "share")},
    "group.share.record.lock.duration.ms": str(LOCK_MS),
    "group.share.delivery.count.limit": str(DELIVERY_LIMIT),
    "group.share.initialize.retry.interval.ms": "2000",
    "share.coordinator.state.topic.num.partitions": str(cluster.OFFSETS_PARTITIONS),
    # Small enough that snapshots are written, and the log is trimmed, several times in a run.
    "share.coordinator.snapshot.update.records.per.snapshot": "5",
    "share.coordinator.state.topic.prune.interval.ms": "2000",
    "share.coordinator.cold.partition.snapshot.interval.ms": "5000",
    # The runs trigger leader elections themselves.
    "auto.leader.rebalance.enable": "false",
    "transaction.state.log.num.partitions": "1",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "500",
    "replica.high.watermark.checkpoint.interval.ms": "500",
}
CONSUMER_GROUPS, SHARE_GROUPS = "consumer-groups", "share-groups"
CLUSTER_KINDS = {
    f"{groups}{faults}": cluster.KINDS[f"cluster{faults}"]
    for groups in (CONSUMER_GROUPS, SHARE_GROUPS)
    for faults in ("", "-disk", "-flushed")  # the suffixes of the plain cluster's kinds, whose faults these kinds reuse
}
ALONE_KINDS = {f"{groups}-alone": alone.KINDS["everything"] for groups in (CONSUMER_GROUPS, SHARE_GROUPS)}
KINDS = CLUSTER_KINDS | ALONE_KINDS
FAULTS_UNTIL_MS = 8000  # the simulated time at which the faults end
