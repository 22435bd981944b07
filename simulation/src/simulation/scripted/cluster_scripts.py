"""Fault scripts for a simulated cluster: failures of leaders, coordinators, controllers, the network and disks.

Each function drives a running cluster into one dangerous situation. It asserts nothing: the simulation's general invariants are
checked throughout, and again after the function has returned and all faults are repaired. `run.wait_until` and `run.let_pass`
advance the simulated time. `run.wires.part(a, b)` blocks the traffic from a to b until `heal`. A `key` is a topic id and a
partition index, and `run.partition` is the first partition of the test topic. `run.complete` runs a client's request to its end.
"""

from tinykraft.metadata.records import decode_record
from tinykraft.network.simulated import SimulatedNetwork
from tinykraft.node.disk_watch import HANGS_MS
from tinykraft.node.failure_detector import UNREACHABLE_AFTER_MS
from tinykraft.storage.simulated import LONG_QUEUE_MS
from tinykraft.storage.simulated_nodes import Directory
from tinykraft_wire.protocol.messages.metadata_records import PartitionChangeRecord

from simulation.audit import METADATA_DIRECTORY
from simulation.calm import FORGOTTEN_MS  # after this long, earlier faults no longer justify fencing a broker
from simulation.disk_view import PartitionKey
from simulation.network_faults import CUT_EVERY_MS, ERRORS, LEAK_EVERY_MS, IdleConnection
from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.scripted.scenario import TOPIC, Stuck
from simulation.world import DATA, PORT, Host

# Enough time for every producer to send a batch and get the response, but less than replica.lag.time.max.ms.
ROUND_MS = 900
GROUP = "mail"  # one of the run's two consumer groups
CHANGES_MAX = 300  # enough for several snapshots of the metadata
NIGHT_MS = 10 * 3600_000
ATTEMPTS_MAX = 20  # how often a script retries a race whose outcome it cannot control

# Leaders and followers.


def leader_is_cut_off(run: ScriptedCluster) -> None:
    """Isolate a leader, so that it and its successor have different records at the same offsets."""
    key = run.partition_away_from_controller()
    old = run.leader(key)
    run.isolate(old)
    run.wait_until(
        "only the leader has a record", lambda: all(run.log(host, key).end < run.log(old, key).end for host in run.others(old))
    )
    run.wait_for_new_leader(key, old)
    end = run.log(run.leader(key), key).end
    run.wait_until("the new leader has committed a record", lambda: run.committed_end(key) > end)


def leader_dies_before_answering(run: ScriptedCluster) -> None:
    """Kill a leader before it acknowledges, so that the producer resends a batch that the new leader already has."""
    leader = run.leader(run.partition)
    run.lose_an_acknowledgement(leader)
    run.kill(leader)
    run.wait_for_new_leader(run.partition, leader)


def leader_dies_before_followers_know_the_high_watermark(run: ScriptedCluster) -> None:
    """Kill a leader while a committed record is above the high watermark of both followers (KIP-101)."""
    key = run.partition_away_from_controller()
    leader, followers = run.leader(key), run.followers(key)

    def replicated_end() -> int:
        return min(run.log(host, key).end for host in followers)

    run.wait_for_more("records on both followers", replicated_end)
    for follower in followers:
        run.wires.part(leader.name, follower.name)  # their fetches still raise the high watermark, but they never learn it
    run.wait_until("a client knows that they are committed", lambda: run.committed_end(key) >= replicated_end())
    run.kill(leader)
    run.wires.heal()
    run.wait_for_new_leader(key, leader)
    run.wait_for_more("committed records", lambda: run.committed_end(key))


def leader_dies_while_a_follower_lags(run: ScriptedCluster) -> None:
    """Kill a leader while the first follower in the replica order is alive but lacks committed records."""
    key = run.partition_away_from_controller()
    leader, lagging = run.leader(key), run.followers(key)[0]
    run.stop_replication(leader, lagging)
    run.wait_until("the follower has left the ISR", lambda: lagging not in run.isr(key))
    run.wait_until("it lacks a committed record", lambda: run.committed_end(key) > run.log(lagging, key).end)
    run.kill(leader)
    run.wait_for_new_leader(key, leader)


def last_of_the_isr_dies(run: ScriptedCluster) -> None:
    """Shrink the ISR below its minimum while a produce waits, and kill the leader. The next comes from the ELR (KIP-966)."""
    key = run.partition_away_from_controller()
    leader = run.leader(key)
    run.stop_replication(leader, *run.followers(key))
    run.wait_until("the leader is alone in the ISR", lambda: run.isr(key) == {leader})
    run.let_pass(ROUND_MS)
    run.kill(leader)
    run.wait_for_new_leader(key, leader)


def isr_grows_and_the_leader_does_not_hear(run: ScriptedCluster) -> None:
    """Let a follower rejoin the ISR and lag again, while the leader still waits for the controller's response (KIP-497)."""
    key = run.partition_away_from_controller()
    leader, follower = run.leader(key), run.controller
    run.stop_replication(leader, follower)
    run.wait_until("the follower has left the ISR", lambda: follower not in run.isr(key))
    start = run.metadata_log(run.controller).end
    run.resume_replication(leader)
    run.wait_until("the controller has written that it is back", lambda: _is_added_to_isr(run, follower, key, start))
    # The follower is also the controller, so this blocks both its fetches and that response.
    run.wires.part(follower.name, leader.name)
    run.wait_until("the follower is in the ISR", lambda: follower in run.isr(key))
    run.let_pass(ROUND_MS)


def _is_added_to_isr(run: ScriptedCluster, host: Host, key: PartitionKey, start: int) -> bool:
    """Return whether the controller's log adds the host to the ISR from offset `start` on, committed or not."""
    log = run.metadata_log(run.controller)
    records = [decode_record(value) for batch in log.between(start, log.end) if not batch.is_control for value in batch.values]
    changes = [
        record
        for record in records
        if isinstance(record, PartitionChangeRecord) and (record.topic_id, record.partition_id) == key
    ]
    return any(run.id_of(host) in (change.isr or ()) for change in changes)


def records_are_deleted(run: ScriptedCluster) -> None:
    """Delete the records that both groups have committed, while the log has later ones."""
    commits = [run.oracle.commits[group, TOPIC, 0] for group in run.groups]
    offset = min(group_commits.sent[group_commits.settled] for group_commits in commits)  # the last acknowledged commits
    run.wait_until("there are later records", lambda: run.committed_end(run.partition) > offset)
    run.complete("deleted records", run.admin, run.admin.delete_records(*run.partition, offset))


# Coordinators.


def coordinator_dies_with_a_commit(run: ScriptedCluster) -> None:
    """Kill a group coordinator that is the only replica with the last offset commit."""
    key = run.offsets_partition(GROUP)
    coordinator = run.leader(key)
    run.wait_for_more("commits on their way", lambda: run.oracle.commits[GROUP, TOPIC, 0].count)
    run.isolate(coordinator)
    run.let_pass(ROUND_MS)
    run.kill(coordinator)
    run.wires.heal()
    with run.consumers_paused():
        run.wait_for_new_leader(key, coordinator)
        run.wait_for_observer()  # a client checks the groups' offsets


def coordinator_dies_after_pruning(run: ScriptedCluster) -> None:
    """Kill a coordinator after compaction has removed old commits everywhere, so that the next loads a log with gaps."""
    key = run.offsets_partition(GROUP)
    coordinator = run.leader(key)
    run.wait_for_more("rounds of compaction", lambda: min(run.log(host, key).compactions for host in run.hosts))
    # Pause the consumers, because a new commit would hide that the next coordinator has failed to load an offset.
    with run.consumers_paused():
        run.kill(coordinator)
        run.wait_for_new_leader(key, coordinator)
        run.wait_for_observer()
    run.wait_for_more("acknowledged commits", lambda: run.oracle.settled(GROUP, TOPIC, 0))


# The quorum.


def controller_dies(run: ScriptedCluster) -> None:
    """Kill the controller, and keep it down until the metadata that it lacks is only in a snapshot."""
    old = run.controller
    run.kill(old)
    run.wait_until("the old controller is fenced", lambda: run.is_fenced(old))
    # Two snapshots are needed, because the start of the log is deleted only when a snapshot replaces an earlier one.
    _change_metadata_until_snapshot(run, beyond=run.metadata_log(old).end)
    _change_metadata_until_snapshot(run, beyond=run.metadata_log(run.controller).end)


def _change_metadata_until_snapshot(run: ScriptedCluster, *, beyond: int) -> None:
    """Change a setting repeatedly, until the controller has snapshots and all of them end after the offset `beyond`."""
    for number in range(CHANGES_MAX):
        names = run.controller.storage.inside(METADATA_DIRECTORY)  # a snapshot is named `<end offset>-<epoch>.checkpoint`
        if min((int(name.partition("-")[0]) for name in names if name.endswith(".checkpoint")), default=0) > beyond:
            return
        run.complete("changed a setting", run.admin, run.admin.set_config(run.partition[0], "retention.ms", str(10**9 + number)))
    raise Stuck(f"the script has made {CHANGES_MAX} changes of the metadata, and no snapshot goes beyond offset {beyond}")


def controller_dies_while_fencing(run: ScriptedCluster) -> None:
    """Kill a broker and the controller together, so that the next controller must detect the dead broker again."""
    controller = run.controller
    broker = run.others(controller)[0]
    run.kill(broker)
    run.kill(controller)
    controller.start()
    run.wait_until("the broker is fenced", lambda: run.is_fenced(broker))


# Brokers that are alive and reachable, and must not be fenced.


def names_fail(run: ScriptedCluster) -> None:
    """Close the controller's connections with a broker while all its DNS lookups fail."""
    run.let_pass(FORGOTTEN_MS)
    run.controller.network.lookup_error = ERRORS[0]  # a temporary DNS failure
    _cut_repeatedly(run, run.controller, run.others(run.controller)[0])


def clients_crowd_a_broker(run: ScriptedCluster) -> None:
    """Close the controller's connections with a broker that is flooded beyond max.connections."""
    run.let_pass(FORGOTTEN_MS)
    broker, crowd = run.others(run.controller)[0], SimulatedNetwork(run.wires, "crowd")

    def connect() -> None:
        """Keep connecting, to take every connection slot that becomes free."""
        if not run.plan.over:
            crowd.connect(broker.name, PORT + 1, IdleConnection, lambda error: None)  # the controller's port
            run.simulation.later(LEAK_EVERY_MS, connect)

    connect()
    run.let_pass(2 * LEAK_EVERY_MS * broker.config.max_connections)
    _cut_repeatedly(run, run.controller, broker)
    crowd.crash()


def all_are_cut_off(run: ScriptedCluster) -> None:
    """Isolate all brokers, and heal the network when each considers the others dead. One then becomes the controller."""
    for _ in range(ATTEMPTS_MAX):
        if _cut_all_off(run):
            return
    raise Stuck(f"{ATTEMPTS_MAX} times the brokers have found each other again before one became the controller")


def _cut_all_off(run: ScriptedCluster) -> bool:
    """Make one attempt, and return whether the new controller still considered another broker dead."""
    run.let_pass(FORGOTTEN_MS)
    epoch = run.audit.quorum_epoch
    for host in run.hosts:
        run.isolate(host)
    brokers = [host.broker for host in run.hosts if host.broker is not None]
    run.wait_until("no controller is active", lambda: not any(broker.controller.active for broker in brokers))
    for host in run.hosts:
        run.cut_connections(host, run.others(host)[0])
        run.cut_connections(host, run.others(host)[1])
    run.let_pass(UNREACHABLE_AFTER_MS + 100)
    run.wires.heal()
    run.wait_until("a controller is active", lambda: any(broker.controller.active for broker in brokers))
    suspects_a_broker = any(broker.controller.active and broker.failure_detector.recently_closed() for broker in brokers)
    run.wait_until("there is a new controller", lambda: run.audit.quorum_epoch > epoch)
    run.let_pass(ROUND_MS)
    return suspects_a_broker


def _cut_repeatedly(run: ScriptedCluster, host: Host, other: Host) -> None:
    for _ in range(3):
        run.cut_connections(host, other)
        run.let_pass(CUT_EVERY_MS)


# Disks.


def disk_of_a_leader_fails(run: ScriptedCluster) -> None:
    """Give a leader a long queue of fsyncs, then no file descriptors, and then bad sectors."""
    leader = run.leader(run.partition)
    storage = leader.storage
    storage.delay_fsyncs(LONG_QUEUE_MS + run.segments_ms[0] + 2 * ROUND_MS)  # outlasts the next segment roll
    run.wait_until("an fsync waits", lambda: storage.event_counts["fsync behind a long queue"])
    storage.descriptors_max = storage.descriptors
    run.wait_until("a file cannot be opened", lambda: storage.event_counts["no descriptor"])
    storage.descriptors_max = None

    def damage_and_count_errors() -> int:
        """Damage the currently active segment, and return the number of read errors so far."""
        storage.fail_reads(run.newest_segment(leader)[0])
        return storage.event_counts["read error"]

    run.wait_until("a read fails", damage_and_count_errors)


def leader_loses_power_and_is_back_at_once(run: ScriptedCluster) -> None:
    """Let a leader lose committed records, but not its vote, and register again before its session has ended (KIP-966)."""
    key = run.partition_away_from_controller()
    leader = run.leader(key)
    directory = leader.storage.inside(DATA)[METADATA_DIRECTORY.rpartition("/")[2]]  # the metadata log's directory
    assert isinstance(directory, Directory)
    # `quorum-state` holds the node's vote, and `survives()` lists the entries of a directory that a power cut keeps.
    run.wait_until("the name of the file with its vote is durable", lambda: "quorum-state" in directory.survives())
    run.wait_for_more("committed records", lambda: run.committed_end(key))
    run.cut_power(leader)
    leader.start()


def all_lose_power(run: ScriptedCluster) -> None:
    """Cut all power before any replica has fsynced the last acknowledged records. Replication cannot survive that."""
    for host in run.hosts:
        host.storage.delay_fsyncs(2 * ROUND_MS)
    run.let_pass(ROUND_MS)
    for host in run.hosts:
        run.cut_power(host)


def two_lose_power_and_the_third_stops(run: ScriptedCluster) -> None:
    """Cut the power of two replicas, stop the intact one so that it cannot be elected, and restart the two while it is down."""
    key, intact = run.partition, run.controller
    damaged_hosts = run.others(intact)  # the hosts that lose their unsynced writes
    for host in damaged_hosts:
        host.storage.delay_fsyncs(2 * ROUND_MS)
    run.let_pass(ROUND_MS)
    for host in damaged_hosts:
        run.cut_power(host)
    intact.restart_after_ms = None  # no automatic restart
    intact.stop()
    run.let_pass(1)
    # Start only one, because together they could elect a controller that does not know of the stop.
    damaged_hosts[0].start()
    run.wait_until("the intact one has left the ISR", lambda: intact not in run.isr(key))
    damaged_hosts[1].start()
    partition = run.audit.view.partitions[key]
    run.wait_until("no replica is eligible", lambda: not partition.isr and not partition.elr)
    run.wait_until("only the torn ones run", lambda: intact.broker is None and all(host.ready for host in damaged_hosts))
    run.let_pass(2 * ROUND_MS)


def all_lose_power_while_they_flush(run: ScriptedCluster) -> None:
    """Cut all power with flush.messages=1, where records that wait for an fsync have not been acknowledged."""
    all_lose_power(run)


def all_sleep(run: ScriptedCluster) -> None:
    """Freeze all nodes for longer than any of their timeouts, and later move only their wall clocks, by a night."""
    for host in run.hosts:
        host.pause()
    run.let_pass(HANGS_MS + ROUND_MS)
    for host in run.hosts:
        host.resume()
    run.wait_for_more("records after the freeze", lambda: run.committed_end(run.partition), 10)
    for host in run.hosts:
        host.clock.wall_offset_ms += NIGHT_MS
    run.wait_for_more("records after the night", lambda: run.committed_end(run.partition), 10)


SCRIPTS = (
    leader_is_cut_off,
    leader_dies_before_answering,
    leader_dies_before_followers_know_the_high_watermark,
    leader_dies_while_a_follower_lags,
    last_of_the_isr_dies,
    isr_grows_and_the_leader_does_not_hear,
    records_are_deleted,
    coordinator_dies_with_a_commit,
    coordinator_dies_after_pruning,
    controller_dies,
    controller_dies_while_fencing,
    names_fail,
    clients_crowd_a_broker,
    all_are_cut_off,
    all_sleep,
    disk_of_a_leader_fails,
    two_lose_power_and_the_third_stops,
    leader_loses_power_and_is_back_at_once,
)
BEYOND_BUDGET = (all_lose_power,)  # run with checks that accept the loss of acknowledged records
FLUSHED = (all_lose_power_while_they_flush,)  # run with fsync before each acknowledgement
