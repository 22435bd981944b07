"""Collects a node's metrics for Prometheus, under the names that monitoring tools for Apache Kafka expect.

The names are those that the JMX exporter derives from Kafka's with its example `kafka-kraft-3_0_0.yml`. Metrics that Kafka lacks
begin with `tinykraft_`, and those with `process_` are standard in Prometheus's client libraries. Times are in milliseconds, as in
Kafka. docs/metrics.md explains them for operators. Each private function adds the metrics of one area, with their help texts. A
coordinator has one state machine (a "shard") for each partition of its internal topic that this node leads.
"""

from collections import Counter
from collections.abc import Iterable

from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType

from tinykraft.group.group import GroupType
from tinykraft.group.manager import GroupManager
from tinykraft.metrics import Page, Summary
from tinykraft.node import process
from tinykraft.node.broker import Broker
from tinykraft.raft.roles import Role
from tinykraft.replication.manager import ReplicaManager
from tinykraft.server.connections.acceptor import Acceptor
from tinykraft.storage.port import Lane, Storage
from tinykraft.storage.real import descriptor_limit
from tinykraft.transaction.coordinator import TransactionCoordinator

# A transaction is late when it is silent for this much longer than transaction.max.timeout.ms.
LATE_TRANSACTION_BUFFER_MS = 5 * 60_000
GROUP_STATES = {GroupType.CONSUMER: ("empty", "assigning", "reconciling", "stable"), GroupType.SHARE: ("empty", "stable")}
LOGIN_EVENTS = {
    "successful_authentication": "Logins.",
    "failed_authentication": "Connections that were closed without a login.",
    "successful_reauthentication": "Sessions that were renewed.",
    "failed_reauthentication": "Renewals that failed.",
    "expired_connections_killed": "Connections that were closed for a request after the end of their session.",
}


def page_of(broker: Broker, loop_delay: Summary, started_ms: int) -> Page:
    """Collect all metrics. `loop_delay` comes from `node.monitor`, and `started_ms` is the wall time of the process's start."""
    page = Page()
    _requests(page, broker.acceptor)
    _logins(page, broker.acceptor)
    if broker.config.is_broker:
        _broker_role(page, broker)
    if broker.config.is_controller:
        _cluster(page, broker)
    _quorum(page, broker)
    _access(page, broker)
    _disk(page, broker.world.storage)
    page.summary("tinykraft_loop_delay_ms", "How late the event loop runs what is due.", loop_delay)
    page.gauge("process_open_fds", "Open files and connections.", process.open_files())
    page.gauge("process_max_fds", "How many there may be (ulimit -n).", descriptor_limit())
    page.gauge("process_resident_memory_bytes", "Memory of the process.", process.resident_bytes())
    page.counter("process_cpu_seconds_total", "Processor time of the process.", process.cpu_seconds())
    page.gauge("process_start_time_seconds", "When the process started, since the Unix epoch.", started_ms / 1000)
    return page


def _broker_role(page: Page, broker: Broker) -> None:
    _traffic(page, broker.services.replicas)
    others = broker.metadata.image.brokers.keys() - {broker.config.node_id}
    _partitions(page, broker.services.replicas, sorted(others), broker.world.clock.monotonic_ms())
    _stable_offsets(page, broker)
    _transactions(page, broker.services.transactions)
    _share_partitions(page, broker)
    _share_states(page, broker)
    _groups(page, broker.services.groups)
    throttled_ms = broker.services.throttled_ms
    page.counter("tinykraft_throttle_time_ms_total", "Time that clients had to wait for their quotas.", throttled_ms, "quota")


def _requests(page: Page, acceptor: Acceptor) -> None:
    apis = acceptor.requests
    name, label = "kafka_network_requestmetrics", "request"
    page.counter(
        f"{name}_requests_total", "Answered requests.", {api: stats.total_ms.count for api, stats in apis.items()}, label
    )
    total_ms = {api: stats.total_ms for api, stats in apis.items()}
    page.summary(f"{name}_totaltimems", "From the last byte of a request to its response.", total_ms, label)
    queued_ms = {api: stats.queued_ms for api, stats in apis.items()}
    page.summary(f"{name}_requestqueuetimems", "Of that, the wait for earlier requests of the connection.", queued_ms, label)
    page.counter("tinykraft_request_bytes_total", "Bytes of requests.", {api: stats.bytes for api, stats in apis.items()}, label)
    connections = Counter(dict.fromkeys(acceptor.listeners, 0))
    connections.update(connection.listener_name for connection in acceptor.connections)
    page.gauge("tinykraft_connections", "Open connections.", connections, "listener")
    held = sum(connection.held_bytes for connection in acceptor.connections)
    page.gauge("tinykraft_response_bytes", "Memory of responses that clients have not read yet.", held)
    name, budget = "kafka_network_socketserver_memorypool", acceptor.budget
    page.gauge(f"{name}used", "Memory of large requests that are arriving or waiting.", budget.used_bytes)
    page.gauge(f"{name}available", "What is left of queued.max.request.bytes.", max(0, budget.limit_bytes - budget.used_bytes))


def _logins(page: Page, acceptor: Acceptor) -> None:
    name = "kafka_server_socket_server_metrics"
    for event, meaning in LOGIN_EVENTS.items():
        counts = dict.fromkeys(acceptor.listeners, 0)
        counts |= {listener: sasl.counts[event] for listener, sasl in acceptor.sasl.items()}
        page.counter(f"{name}_{event}_total", meaning, counts, "listener")


def _traffic(page: Page, replicas: ReplicaManager) -> None:
    metrics = replicas.metrics
    name = "kafka_server_brokertopicmetrics"
    page.counter(f"{name}_messagesin_total", "Appended records.", metrics.messages_in)
    page.counter(f"{name}_bytesin_total", "Appended record batches.", metrics.bytes_in)
    page.counter(f"{name}_bytesout_total", "Record batches for consumers.", metrics.bytes_out)
    page.counter(f"{name}_replicationbytesout_total", "Record batches for followers.", metrics.replication_bytes_out)
    page.counter(f"{name}_replicationbytesin_total", "Record batches from leaders.", metrics.replication_bytes_in)
    page.counter(f"{name}_reassignmentbytesout_total", "Record batches for new replicas.", metrics.reassignment_bytes_out)
    page.counter(f"{name}_reassignmentbytesin_total", "Record batches for new replicas here.", metrics.reassignment_bytes_in)
    name = "kafka_server_replicamanager"
    page.counter(f"{name}_isrshrinks_total", "Replicas that left the ISR of a partition led here.", metrics.isr_shrinks)
    page.counter(f"{name}_isrexpands_total", "Replicas that joined the ISR of a partition led here.", metrics.isr_expands)
    page.counter("tinykraft_leader_elections_total", "Partitions that this node has taken over from another.", metrics.elections)


def _partitions(page: Page, replicas: ReplicaManager, others: Iterable[int], now_ms: int) -> None:
    """Add the partition metrics in one cheap pass, since there may be 10,000 partitions and the event loop waits."""
    leaders = under_replicated = under_minimum = reassigning = max_lag = 0
    # By follower: its longest lag in any partition, in milliseconds.
    behind = dict.fromkeys(others, 0)
    for partition in replicas.partitions.values():
        leader = partition.leader
        if leader is None:  # This node is a follower of the partition.
            max_lag = max(max_lag, partition.lag)
            continue
        leaders += 1
        image = leader.image
        if image.adding or image.removing:
            reassigning += 1
        if len(image.isr) < len(image.replicas):
            # Replicas that are being added are not missing (KIP-352).
            under_replicated += len(image.isr) < len(image.replicas) - len(image.adding)
            under_minimum += leader.is_under_minimum(partition.limits.min_insync_replicas)
        end_offset = partition.log.log_end_offset
        for replica, follower in leader.followers.items():
            if follower.log_end_offset != end_offset:
                # This leader knows nothing of the time before it was elected.
                known_ms = min(follower.lag_ms(end_offset, now_ms), now_ms - leader.elected_ms)
                behind[replica] = max(behind.get(replica, 0), known_ms)
    name = "kafka_server_replicamanager"
    page.gauge(f"{name}_partitioncount", "Partitions with a replica here.", len(replicas.partitions))
    page.gauge(f"{name}_leadercount", "Partitions led here.", leaders)
    page.gauge(f"{name}_underreplicatedpartitions", "Partitions led here that lack a replica in their ISR.", under_replicated)
    page.gauge(f"{name}_underminisrpartitioncount", "Partitions led here that refuse acks=all.", under_minimum)
    page.gauge(f"{name}_reassigningpartitions", "Partitions led here that are being reassigned.", reassigning)
    name = "kafka_server_replicafetchermanager_maxlag"
    page.gauge(name, "Committed records that this node lacks, in its worst partition.", {"Replica": max_lag}, "clientId")
    lag_ms = {str(replica): lag for replica, lag in behind.items()}
    page.gauge("tinykraft_follower_lag_ms", "For how long a follower has lacked records of this leader.", lag_ms, "follower")


def _stable_offsets(page: Page, broker: Broker) -> None:
    led = {
        key: partition
        for key, partition in broker.services.replicas.partitions.items()
        if partition.is_leader and partition.log.has_transactions
    }
    led = {key: partition for key, partition in led.items() if not partition.log.is_rebuilding_producers}
    lags = {key: partition.high_watermark - partition.last_stable_offset for key, partition in led.items()}
    page.gauge_by_partition("kafka_cluster_partition_laststableoffsetlag", "Offsets that open transactions hold back.", lags)
    late_ms = broker.world.clock.wall_ms() - broker.config.transaction_max_timeout_ms - LATE_TRANSACTION_BUFFER_MS
    late = sum(partition.log.producers.has_late_transaction(late_ms) for partition in led.values())
    name = "kafka_server_replicamanager_partitionswithlatetransactionscount"
    page.gauge(name, "Partitions led here with a transaction that no coordinator has ended in time.", late)


def _transactions(page: Page, coordinator: TransactionCoordinator) -> None:
    metrics, shards = coordinator.metrics, coordinator.runtime.machines.values()
    deliveries = [ending.markers for shard in shards for ending in shard.endings.values()]  # Per ending transaction: its markers.
    page.gauge("tinykraft_transactional_ids", "Ids coordinated here.", sum(len(shard.transactions) for shard in shards))
    page.gauge("tinykraft_transactional_id_bytes", "Their memory, as it counts for its limit.", metrics.id_bytes)
    stages = {"ongoing": sum(len(shard.ongoing) for shard in shards), "prepared": len(deliveries)}
    page.gauge("tinykraft_transactions_open", "Transactions that are not complete.", stages, "state")
    outcomes = {"commit": metrics.commits, "abort": metrics.aborts}
    page.counter("tinykraft_transactions_total", "Completed transactions.", outcomes, "outcome")
    page.counter("tinykraft_transaction_timeouts_total", "Transactions that were aborted for their time-out.", metrics.timeouts)
    name = "kafka_coordinator_transaction_transactionmarkerchannelmanager"
    unsent, unwritten = sum(bool(markers.unsent) for markers in deliveries), sum(not markers.remaining for markers in deliveries)
    page.gauge(f"{name}_unknowndestinationqueuesize", "Transactions with a marker that no leader has taken.", unsent)
    page.gauge(f"{name}_logappendretryqueuesize", "Transactions that lack only their last record.", unwritten)
    name = "kafka_server_transaction_coordinator_metrics_partition_load_time_max"
    page.gauge(name, "The longest time from an election until its ids were served.", metrics.load_ms_max)


def _share_partitions(page: Page, broker: Broker) -> None:
    manager = broker.services.share_partitions_in_use
    name = "kafka_server_sharesessioncache"
    page.gauge(f"{name}_sharesessionscount", "Share sessions.", manager.sessions.count if manager else 0)
    page.gauge(f"{name}_sharepartitionscount", "Their partitions.", manager.sessions.partition_count if manager else 0)
    windows = [leader.state.spans for leader in manager.leaders() if leader.state is not None] if manager else []
    in_flight = sum(window.end - window.start for window in windows)
    page.gauge("tinykraft_share_records_in_flight", "From the first unfinished record to the last one given out.", in_flight)
    counts = {kind.name.capitalize(): manager.metrics.acknowledged[kind] if manager else 0 for kind in AcknowledgeType}
    page.counter("kafka_server_sharegroupmetrics_recordacknowledgements_total", "Acknowledged records.", counts, "ackType")
    timeouts = manager.metrics.lock_timeouts if manager else 0
    page.counter("tinykraft_share_lock_timeouts_total", "Records whose lock ended before they were acknowledged.", timeouts)


def _share_states(page: Page, broker: Broker) -> None:
    persister = broker.services.persister_in_use
    shards = persister.coordinator.runtime.machines.values() if persister else ()
    page.gauge("tinykraft_share_states", "Share partitions whose state is kept here.", sum(len(shard.states) for shard in shards))
    name = "kafka_server_share_coordinator_metrics_write_total"
    page.counter(name, "Changes that leaders have asked to store.", persister.coordinator.writes if persister else 0)
    retries = persister.retries if persister else 0
    page.counter("tinykraft_share_state_retries_total", "Calls to a share coordinator that were tried again.", retries)


def _groups(page: Page, manager: GroupManager) -> None:
    shards = [coordinator.shard for coordinator in manager.runtime.machines.values()]
    counts = Counter((group.type, group.state) for shard in shards for group in shard.groups.values())
    name = "kafka_server_group_coordinator_metrics"
    by_type = {kind.value: sum(count for (group_type, _), count in counts.items() if group_type is kind) for kind in GroupType}
    page.gauge(f"{name}_group_count", "Groups coordinated here.", by_type, "protocol")
    for kind, states in GROUP_STATES.items():
        by_state = Counter(dict.fromkeys(states, 0))
        by_state.update({state.lower(): count for (group_type, state), count in counts.items() if group_type is kind})
        page.gauge(f"{name}_{kind}_group_count", f"The {kind} groups coordinated here.", by_state, "state")
        page.counter(f"{name}_{kind}_group_rebalance_count", f"New epochs of {kind} groups.", manager.rebalances[kind])


def _cluster(page: Page, broker: Broker) -> None:
    image = broker.metadata.image
    partitions = [topic.partitions for topic in image.topics.values()]
    fenced = sum(known.fenced for known in image.brokers.values())
    name = "kafka_controller_kafkacontroller"
    page.gauge(f"{name}_activecontrollercount", "1 on the active controller.", int(broker.controller.active))
    page.gauge(f"{name}_activebrokercount", "Brokers that serve.", len(image.brokers) - fenced)
    page.gauge(f"{name}_fencedbrokercount", "Brokers that are registered and do not serve.", fenced)
    page.gauge(f"{name}_globaltopiccount", "Topics of the cluster.", len(image.topics))
    page.gauge(f"{name}_globalpartitioncount", "Partitions of the cluster.", sum(map(len, partitions)))
    offline = sum(partition.leader < 0 for by_index in partitions for partition in by_index.values())
    page.gauge(f"{name}_offlinepartitionscount", "Partitions of the cluster without a leader.", offline)
    name = "kafka_controller_controllerstats_uncleanleaderelections_total"
    page.counter(name, "Leaders that this controller has elected from outside ISR and ELR.", broker.controller.unclean_elections)


def _quorum(page: Page, broker: Broker) -> None:
    name, quorum = "kafka_server_raft_metrics", broker.driver
    state = "observer" if quorum.core.role is Role.FOLLOWER and not quorum.core.is_voter else quorum.core.role.value
    page.gauge(f"{name}_current_state_info", "The role of this node in the quorum.", {state: 1}, "state")
    page.gauge(f"{name}_current_leader", "The node that leads the quorum; -1 when it is not known.", quorum.leader_id)
    page.gauge(f"{name}_current_epoch", "Its epoch; each election begins another.", quorum.epoch)
    page.gauge(f"{name}_high_watermark", "The end of what the quorum agrees on.", quorum.high_watermark)


def _access(page: Page, broker: Broker) -> None:
    denials = {kind.name.lower(): count for kind, count in broker.authorizer.denials.items()}
    page.counter("tinykraft_authorization_denials_total", "What the authorizer has refused.", denials, "resource")
    page.gauge("tinykraft_acls", "ACLs of the cluster.", len(broker.metadata.image.acls))


def _disk(page: Page, storage: Storage) -> None:
    times = {lane.value: storage.fsync_times(lane) for lane in Lane}
    page.summary("kafka_log_logflushstats_logflushrateandtimems", "How long fsyncs take.", times, "lane")
    waiting = {lane.value: storage.fsyncs(lane).waiting for lane in Lane}
    page.gauge("tinykraft_fsyncs_waiting", "Logs that wait for an fsync to end.", waiting, "lane")
