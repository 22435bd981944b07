"""Scripts of faults for a cluster."""

from tinykraft.metadata.records import decode_record
from tinykraft.network.simulated import SimulatedNetwork
from tinykraft.node.failure_detector import UNREACHABLE_AFTER_MS
from tinykraft.storage.simulated import LONG_QUEUE_MS
from tinykraft.storage.simulated_nodes import Directory
from tinykraft_wire.protocol.messages.metadata_records import PartitionChangeRecord

from simulation.audit import METADATA_DIRECTORY
from simulation.calm import FORGOTTEN_MS
from simulation.disk_view import Key
from simulation.network_faults import CUT_EVERY_MS, ERRORS, LEAK_EVERY_MS, Forgotten
from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.scripted.scenario import TOPIC, Stuck
from simulation.world import DATA, PORT, Host

# Time for every producer to send a batch, and for the response; less than replica.lag.time.max.ms.
ROUND_MS = 900
GROUP = "mail"
# Enough for several snapshots of the metadata.
CHANGES_MAX = 300
# For a race that a script cannot decide.
ATTEMPTS_MAX = 20

# Leaders and followers.


def leader_is_cut_off(run: ScriptedCluster) -> None:
    """The old and the new leader have different records at the same offsets."""
    key = run.partition_away_from_controller()
    old = run.leader(key)
    run.isolate(old)
    run.wait_until(
        "only the leader has a record", lambda: all(run.log(one, key).end < run.log(old, key).end for one in run.others(old))
    )
    run.wait_for_new_leader(key, old)
    end = run.log(run.leader(key), key).end
    run.wait_until("the new leader has committed a record", lambda: run.committed_end(key) > end)


def leader_dies_before_answering(run: ScriptedCluster) -> None:
    """The producer sends a batch again that the new leader already has."""
    leader = run.leader(run.partition)
    run.lose_an_acknowledgement(leader)
    run.kill(leader)
    run.wait_for_new_leader(run.partition, leader)


def leader_dies_before_followers_know_the_high_watermark(run: ScriptedCluster) -> None:
    """A committed record is above the high watermark of both followers (KIP-101)."""
    key = run.partition_away_from_controller()
    leader, followers = run.leader(key), run.followers(key)

    def replicated_end() -> int:
        return min(run.log(one, key).end for one in followers)

    run.wait_for_more("records on both followers", replicated_end)
    for follower in followers:
        run.wires.part(leader.name, follower.name)
    run.wait_until("a client knows that they are committed", lambda: run.committed_end(key) >= replicated_end())
    run.kill(leader)
    run.wires.heal()
    run.wait_for_new_leader(key, leader)
    run.wait_for_more("committed records", lambda: run.committed_end(key))


def leader_dies_while_a_follower_lags(run: ScriptedCluster) -> None:
    """The first in the order of the replicas is alive, and lacks committed records."""
    key = run.partition_away_from_controller()
    leader, lagging = run.leader(key), run.followers(key)[0]
    run.stop_replication(leader, lagging)
    run.wait_until("the follower has left the ISR", lambda: lagging not in run.isr(key))
    run.wait_until("it lacks a committed record", lambda: run.committed_end(key) > run.log(lagging, key).end)
    run.kill(leader)
    run.wait_for_new_leader(key, leader)


def last_of_the_isr_dies(run: ScriptedCluster) -> None:
    """The ISR falls below its minimum while a produce waits; the next leader comes from the ELR (KIP-966)."""
    key = run.partition_away_from_controller()
    leader = run.leader(key)
    run.stop_replication(leader, *run.followers(key))
    run.wait_until("the leader is alone in the ISR", lambda: run.isr(key) == {leader})
    run.let_pass(ROUND_MS)
    run.kill(leader)
    run.wait_for_new_leader(key, leader)


def isr_grows_and_the_leader_does_not_hear(run: ScriptedCluster) -> None:
    """A follower is back in the ISR and lags again, while the leader still waits for the controller's response (KIP-497)."""
    key = run.partition_away_from_controller()
    leader, follower = run.leader(key), run.controller
    run.stop_replication(leader, follower)
    run.wait_until("the follower has left the ISR", lambda: follower not in run.isr(key))
    start = run.metadata_log(run.controller).end
    run.resume_replication(leader)
    run.wait_until("the controller has written that it is back", lambda: _is_added_to_isr(run, follower, key, start))
    # The follower's host is the controller's: this stops its fetches and that response.
    run.wires.part(follower.name, leader.name)
    run.wait_until("the follower is in the ISR", lambda: follower in run.isr(key))
    run.let_pass(ROUND_MS)


def _is_added_to_isr(run: ScriptedCluster, host: Host, key: Key, start: int) -> bool:
    """Whether the controller's log says so from an offset on, committed or not."""
    log = run.metadata_log(run.controller)
    records = [decode_record(value) for batch in log.between(start, log.end) if not batch.is_control for value in batch.values]
    changes = [one for one in records if isinstance(one, PartitionChangeRecord) and (one.topic_id, one.partition_id) == key]
    return any(run.id_of(host) in (change.isr or ()) for change in changes)


def records_are_deleted(run: ScriptedCluster) -> None:
    """An administrator deletes what both groups have committed, and the log has more."""
    commits = [run.oracle.commits[group, TOPIC, 0] for group in run.groups]
    offset = min(one.sent[one.settled] for one in commits)
    run.wait_until("there are later records", lambda: run.committed_end(run.partition) > offset)
    run.complete("deleted records", run.admin, run.admin.delete_records(*run.partition, offset))


# Coordinators.


def coordinator_dies_with_a_commit(run: ScriptedCluster) -> None:
    """Only the coordinator has the last commit."""
    key = run.offsets_partition(GROUP)
    coordinator = run.leader(key)
    run.wait_for_more("commits on their way", lambda: run.oracle.commits[GROUP, TOPIC, 0].count)
    run.isolate(coordinator)
    run.let_pass(ROUND_MS)
    run.kill(coordinator)
    run.wires.heal()
    with run.consumers_paused():
        run.wait_for_new_leader(key, coordinator)
        run.wait_for_observer()


def coordinator_dies_after_pruning(run: ScriptedCluster) -> None:
    """Compaction has removed the old commits on every replica: the new coordinator loads a log with gaps."""
    key = run.offsets_partition(GROUP)
    coordinator = run.leader(key)
    run.wait_for_more("rounds of compaction", lambda: min(run.log(host, key).compactions for host in run.hosts))
    # A later commit would replace what the new coordinator has failed to load.
    with run.consumers_paused():
        run.kill(coordinator)
        run.wait_for_new_leader(key, coordinator)
        run.wait_for_observer()
    run.wait_for_more("acknowledged commits", lambda: run.oracle.settled(GROUP, TOPIC, 0))


# The quorum.


def controller_dies(run: ScriptedCluster) -> None:
    """It stays away until the metadata that it lacks is only in a snapshot."""
    old = run.controller
    run.kill(old)
    run.wait_until("the old controller is fenced", lambda: run.is_fenced(old))
    # A log is cut when a snapshot replaces an earlier one.
    _change_metadata_until_snapshot(run, beyond=run.metadata_log(old).end)
    _change_metadata_until_snapshot(run, beyond=run.metadata_log(run.controller).end)


def _change_metadata_until_snapshot(run: ScriptedCluster, *, beyond: int) -> None:
    """Until the controller has no snapshot that ends before this offset, and has one after it."""
    for number in range(CHANGES_MAX):
        names = run.controller.storage.inside(METADATA_DIRECTORY)
        if min((int(name.partition("-")[0]) for name in names if name.endswith(".checkpoint")), default=0) > beyond:
            return
        run.complete("changed a setting", run.admin, run.admin.set_config(run.partition[0], "retention.ms", str(10**9 + number)))
    raise Stuck(f"the script has made {CHANGES_MAX} changes of the metadata, and no snapshot goes beyond offset {beyond}")


def controller_dies_while_fencing(run: ScriptedCluster) -> None:
    """The next controller has to find out again that a broker is dead."""
    controller = run.controller
    broker = run.others(controller)[0]
    run.kill(broker)
    run.kill(controller)
    controller.start()
    run.wait_until("the broker is fenced", lambda: run.is_fenced(broker))


# Brokers that are alive and reachable, and must not be fenced.


def names_fail(run: ScriptedCluster) -> None:
    """The controller loses its connections with a broker, and cannot look up any name."""
    run.let_pass(FORGOTTEN_MS)
    run.controller.network.lookup_error = ERRORS[0]
    _cut_repeatedly(run, run.controller, run.others(run.controller)[0])


def clients_crowd_a_broker(run: ScriptedCluster) -> None:
    """The controller loses its connections with a broker that has more than max.connections."""
    run.let_pass(FORGOTTEN_MS)
    broker, crowd = run.others(run.controller)[0], SimulatedNetwork(run.wires, "crowd")

    def connect() -> None:
        """Take each place that becomes free."""
        if not run.plan.over:
            crowd.connect(broker.name, PORT + 1, Forgotten, lambda error: None)
            run.simulation.later(LEAK_EVERY_MS, connect)

    connect()
    run.let_pass(2 * LEAK_EVERY_MS * broker.config.max_connections)
    _cut_repeatedly(run, run.controller, broker)
    crowd.crash()


def all_are_cut_off(run: ScriptedCluster) -> None:
    """Each broker has just found the others silent when the network heals, and one of them becomes the controller."""
    for _ in range(ATTEMPTS_MAX):
        if _cut_all_off(run):
            return
    raise Stuck(f"{ATTEMPTS_MAX} times the brokers have found each other again before one became the controller")


def _cut_all_off(run: ScriptedCluster) -> bool:
    """Whether the new controller still took another broker for dead."""
    run.let_pass(FORGOTTEN_MS)
    epoch = run.audit.quorum_epoch
    for host in run.hosts:
        run.isolate(host)
    brokers = [host.broker for host in run.hosts if host.broker is not None]
    run.wait_until("no controller is active", lambda: not any(one.controller.active for one in brokers))
    for host in run.hosts:
        run.cut_connections(host, run.others(host)[0])
        run.cut_connections(host, run.others(host)[1])
    run.let_pass(UNREACHABLE_AFTER_MS + 100)
    run.wires.heal()
    run.wait_until("a controller is active", lambda: any(one.controller.active for one in brokers))
    has_findings = any(one.controller.active and one.failure_detector.recently_closed() for one in brokers)
    run.wait_until("there is a new controller", lambda: run.audit.quorum_epoch > epoch)
    run.let_pass(ROUND_MS)
    return has_findings


def _cut_repeatedly(run: ScriptedCluster, one: Host, other: Host) -> None:
    for _ in range(3):
        run.cut_connections(one, other)
        run.let_pass(CUT_EVERY_MS)


# Disks.


def disk_of_a_leader_fails(run: ScriptedCluster) -> None:
    """One after the other: a long queue of fsyncs, no file descriptors, and bad sectors."""
    leader = run.leader(run.partition)
    storage = leader.storage
    storage.delay_fsyncs(LONG_QUEUE_MS + run.segments_ms[0] + 2 * ROUND_MS)
    run.wait_until("an fsync waits", lambda: storage.occurred["fsync behind a long queue"])
    storage.descriptors_max = storage.descriptors
    run.wait_until("a file cannot be opened", lambda: storage.occurred["no descriptor"])
    storage.descriptors_max = None

    def has_read_a_bad_sector() -> int:
        """Whichever segment is the active one by now."""
        storage.fail_reads(run.newest_segment(leader)[0])
        return storage.occurred["read error"]

    run.wait_until("a read fails", has_read_a_bad_sector)


def leader_loses_power_and_is_back_at_once(run: ScriptedCluster) -> None:
    """It has lost committed records, and registers before its session has ended (KIP-966). It knows how it has voted."""
    key = run.partition_away_from_controller()
    leader = run.leader(key)
    directory = leader.storage.inside(DATA)[METADATA_DIRECTORY.rpartition("/")[2]]
    assert isinstance(directory, Directory)
    run.wait_until("the name of the file with its vote is durable", lambda: "quorum-state" in directory.survives())
    run.wait_for_more("committed records", lambda: run.committed_end(key))
    run.cut_power(leader)
    leader.start()


def all_lose_power(run: ScriptedCluster) -> None:
    """No replica has fsynced the last acknowledged records: that is more than replication can survive."""
    for host in run.hosts:
        host.storage.delay_fsyncs(2 * ROUND_MS)
    run.let_pass(ROUND_MS)
    for host in run.hosts:
        run.cut_power(host)


def two_lose_power_and_the_third_stops(run: ScriptedCluster) -> None:
    """The only intact replica leaves a full ISR, so it is not eligible; the torn ones leave after it, and are back first."""
    key, intact = run.partition, run.controller
    torn = run.others(intact)
    for host in torn:
        host.storage.delay_fsyncs(2 * ROUND_MS)
    run.let_pass(ROUND_MS)
    for host in torn:
        run.cut_power(host)
    intact.restart_after_ms = None
    intact.stop()
    run.let_pass(1)
    # Together they could elect a controller that has not heard of the stop.
    torn[0].start()
    run.wait_until("the intact one has left the ISR", lambda: intact not in run.isr(key))
    torn[1].start()
    partition = run.audit.view.partitions[key]
    run.wait_until("no replica is eligible", lambda: not partition.isr and not partition.elr)
    run.wait_until("only the torn ones run", lambda: intact.broker is None and all(host.ready for host in torn))
    run.let_pass(2 * ROUND_MS)


def all_lose_power_while_they_flush(run: ScriptedCluster) -> None:
    """With flush.messages=1, the records that wait for an fsync have not been acknowledged."""
    all_lose_power(run)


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
    disk_of_a_leader_fails,
    two_lose_power_and_the_third_stops,
    leader_loses_power_and_is_back_at_once,
)
BEYOND_BUDGET = (all_lose_power,)
FLUSHED = (all_lose_power_while_they_flush,)
