"""Fault scripts for a simulated cluster with separate controllers, reassignments ("moves"), throttles, racks and dynamic voters.

Each function drives the cluster into one dangerous situation, in which the simulation's general invariants must hold.
`run.partition` is the test topic's only partition, `run.outsider(key)` a broker without a replica of it, and `run.copied(host,
key)` a replica's log end offset. `run.wires.part(a, b)` blocks the traffic from a to b. `run.complete` runs a request once, and
`run.retry_until_done` repeats it until it succeeds. `run.operator` is an admin client.
"""

from functools import partial
from itertools import product

from tinykraft_wire.protocol.errors import ErrorCode

from simulation.disk_view import PartitionKey
from simulation.growing.operator import SIDES  # "leader" and "follower", the two ends at which a copy is throttled
from simulation.oracle import InvariantBroken
from simulation.scripted.growing_scenario import RECORD_BYTES, ScriptedGrowth, ScriptedGrowthWithTransactions
from simulation.scripted.scenario import TOPIC
from simulation.transactions.worker import Moment
from simulation.world import Host

AWAY_MS = 3500  # longer than a broker's session, and than several elections
FAILOVER_MS_MAX = 1000
BULK, BULK_RECORDS = "bulk", 30  # the topic for measuring throttles, and its records per partition
# The throttle in bytes per second, and the fraction by which the measured rate may differ from it.
RATE, TOLERANCE = 50_000, 0.1

# Roles.


def only_controller_dies_and_then_a_leader(run: ScriptedGrowth) -> None:
    """Check that brokers serve without a quorum, and that the restarted controller detects a dead leader quickly."""
    controller, key = run.controller, run.partition
    run.kill(controller)
    run.let_pass(AWAY_MS)
    run.wait_for_writes()
    controller.start()
    run.let_pass(AWAY_MS)
    leader, killed_ms = run.leader(key), run.simulation.clock.now_ms
    run.kill(leader)
    run.wait_for_new_leader(key, leader)
    if (took_ms := run.simulation.clock.now_ms - killed_ms) > FAILOVER_MS_MAX:
        raise InvariantBroken(f"the failover from {leader.name}, which does not vote, took {took_ms} ms")


def controller_is_left_with_observers(run: ScriptedGrowth) -> None:
    """Isolate the other voters, so that only the four brokers, which are observers, fetch what the controller appends."""
    for voter in run.other_voters():
        run.isolate(voter)
    run.complete("tried a move", run.operator, run.move_request(run.partition, run.followers(run.partition)))


# Reassignment.


def move_waits_for_a_dead_broker(run: ScriptedGrowth) -> None:
    """Move a partition to a dead broker, cancel that, start it again, and then change to a target without that broker."""
    key = run.partition
    followers, dead = run.followers(key), run.outsider(key)
    run.kill(dead)
    for target in ([dead, *followers], None, [dead, *followers], followers):  # None cancels the move
        run.move(key, target)
        run.wait_for_writes()
    run.wait_until_moved(key)


def replicas_are_removed_while_one_is_down(run: ScriptedGrowth) -> None:
    """Remove two replicas, one of which is down. One must delete its log at once, and the other when it starts."""
    key = run.partition
    run.kill(run.followers(key)[0])
    run.move(key, [run.leader(key), run.outsider(key)])
    run.wait_until_moved(key)


def nodes_crash_at_each_step_of_a_move(run: ScriptedGrowth) -> None:
    """Kill the leader, the new replica and the controller, each at every step of a move that replaces the leader."""
    for step, role in product(("begun", "copied", "completed"), ("leader", "new", "controller")):
        _crash_in_a_move(run, step, role)


def _crash_in_a_move(run: ScriptedGrowth, step: str, role: str) -> None:
    key = run.partition
    leader, new, state = run.leader(key), run.outsider(key), run.state(key)
    target = [new, *run.followers(key)]
    run.wait_until("its earlier log is gone", lambda: not run.copied(new, key))
    run.operator.spawn(run.repeated(lambda: run.move_request(key, target)))
    steps = {
        "begun": lambda: run.id_of(new) in state.replicas,
        "copied": lambda: run.copied(new, key),
        "completed": lambda: run.id_of(leader) not in state.replicas,
    }
    run.wait_until(f"the move has {step}", steps[step])
    run.restart({"leader": leader, "new": new, "controller": run.controller}[role])
    run.wait_until("the operator has its answer", lambda: not run.unanswered)
    run.wait_until_moved(key)
    run.wait_for_writes()


def moves_are_throttled(run: ScriptedGrowth) -> None:
    """Measure a throttle at the leader and at the follower. Then check that a tiny one does not shrink an ISR."""
    keys = run.fill_topic(BULK, BULK_RECORDS)
    source, target = run.leader(keys[0]), run.followers(keys[0])[0]
    for side in SIDES:
        for key in keys:
            run.move(key, [source])
            run.wait_until_moved(key)
        run.retry_until_done(partial(run.operator.throttle, [BULK], RATE, [side]))
        _time_the_copy(run, keys, source, target)
    run.retry_until_done(lambda: run.operator.throttle([TOPIC], 1))
    run.let_pass(AWAY_MS)
    if run.audit.view.event_counts["ISR shrink"]:
        raise InvariantBroken("a throttle has shrunk an ISR")


def _time_the_copy(run: ScriptedGrowth, keys: list[PartitionKey], source: Host, target: Host) -> None:
    for key in keys:
        run.move(key, [source, target])
    began_ms = run.simulation.clock.now_ms
    run.wait_until("one partition is copied", lambda: any(run.copied(target, key) == BULK_RECORDS for key in keys))
    slower_end = min(run.copied(target, key) for key in keys)
    run.wait_until("both are copied", lambda: all(run.copied(target, key) == BULK_RECORDS for key in keys))
    rate = len(keys) * BULK_RECORDS * RECORD_BYTES * 1000 // (run.simulation.clock.now_ms - began_ms)
    if abs(rate - RATE) > TOLERANCE * RATE:
        raise InvariantBroken(f"a throttle of {RATE} bytes a second let {rate} pass")
    if slower_end < BULK_RECORDS // 2:
        raise InvariantBroken(
            f"a throttle has starved a partition: it had {slower_end} of {BULK_RECORDS} records when the other had all"
        )


def all_partitions_move_during_a_transaction(run: ScriptedGrowthWithTransactions) -> None:
    """Move all partitions, so that new replicas that have copied an aborted and an open transaction lead and coordinate."""
    worker = run.application.workers[1]
    run.abort(worker)  # the worker is an exactly-once client
    run.stop(worker, Moment.ENDING)  # pauses it with an open transaction
    run.application.is_supervised = True  # workers that end are replaced
    for key in list(run.audit.view.partitions):
        run.move(key, [run.outsider(key), *run.followers(key)])
    run.let_commit(worker)


# Racks.


def topics_are_created_around_a_cordon(run: ScriptedGrowth) -> None:
    """Create topics before and after a broker is cordoned (closed to new replicas). Two of the four brokers share a rack."""
    run.complete("made a topic", run.admin, run.admin.create_topic("before", 4))
    host = run.hosts[0]
    run.retry_until_done(lambda: run.operator.cordon(host))
    run.wait_until("the controller knows the cordon", lambda: run.audit.view.brokers[run.id_of(host)].cordoned)
    run.complete("made a topic", run.admin, run.admin.create_topic("after", 6))


def consumers_are_near_followers_that_lag(run: ScriptedGrowth) -> None:
    """Read from a follower with uncommitted records, and as a consumer in the rack of a follower that has left the ISR."""
    key = run.partition
    leader, (ahead, behind) = run.leader(key), run.followers(key)
    run.read_from(leader, key, near=ahead)
    run.wires.part(leader.name, behind.name)
    run.let_pass(10)
    run.wait_until("one follower is ahead", lambda: run.copied(ahead, key) > run.copied(behind, key))
    run.read_from(ahead, key, near=behind)
    run.wait_until("the other has left the ISR", lambda: behind not in run.isr(key))
    run.let_pass(100)
    run.read_from(leader, key, near=behind)


# Voters.


def only_voter_is_replaced(run: ScriptedGrowth) -> None:
    """Replace the only voter, and restart the new one alone, from a snapshot."""
    old = run.controller
    new = next(host for host in run.others(old) if host.config.is_controller)
    run.add_voter(new)
    run.remove_voter(old)
    run.kill(old)
    for rate in range(RATE, RATE + 30):  # enough metadata changes for a snapshot
        run.retry_until_done(partial(run.operator.throttle, [], rate))
    run.restart(new)
    run.move(run.partition, run.followers(run.partition))


def leader_removes_itself_while_a_voter_is_away(run: ScriptedGrowth) -> None:
    """Remove the leader while a voter is isolated. The two connected nodes are a majority of the old voters, not of the new."""
    run.isolate(run.other_voters()[0])
    run.append_change(run.removal_request(run.controller))
    run.let_pass(AWAY_MS)


def change_of_voters_is_truncated(run: ScriptedGrowth) -> None:
    """Append a voter change on the leader only, and replace that leader. It must forget the change, also in its snapshot."""
    leader, others = run.controller, run.other_voters()
    for other in others:
        run.wires.part(leader.name, other.name)
    run.append_change(run.removal_request(others[0]))
    # Kill the broker that has forwarded the request, because it would repeat the request at the next leader.
    run.kill(run.simulation.hosts[run.operator.host])
    for other in others:
        run.cut_connections(leader, other)
    run.wait_until("another leads", lambda: run.controller is not leader)
    run.wires.heal()
    for rate in range(RATE, RATE + 30):  # enough metadata changes for a snapshot
        run.retry_until_done(partial(run.operator.throttle, [], rate))


def voter_returns_with_an_empty_disk(run: ScriptedGrowth) -> None:
    """Restart a voter with an empty disk when its vote would decide. Then remove it, and add its new directory id."""
    leader, wiped = run.controller, run.other_voters()[0]
    run.kill(wiped)
    run.replace_disk(wiped)
    run.kill(leader)
    wiped.start()
    run.let_pass(AWAY_MS)
    leader.start()
    run.remove_voter(wiped)
    run.add_voter(wiped)


def nodes_crash_at_each_step_of_a_voter_change(run: ScriptedGrowth) -> None:
    """Remove and add a voter, killing it or the leader when the change is appended, and when it is committed."""
    for is_committed, kills_leader in product((False, True), repeat=2):
        host = run.other_voters()[0]
        for request in (run.removal_request(host), partial(run.operator.add_voter, host)):
            run.append_change(request, until_committed=is_committed)
            run.restart(run.controller if kills_leader else host)
            run.retry_until_done(request, ErrorCode.VOTER_NOT_FOUND, ErrorCode.DUPLICATE_VOTER)


ONE_CONTROLLER = (only_controller_dies_and_then_a_leader, moves_are_throttled, only_voter_is_replaced)  # by the cluster needed
THREE_CONTROLLERS = (
    controller_is_left_with_observers,
    move_waits_for_a_dead_broker,
    replicas_are_removed_while_one_is_down,
    nodes_crash_at_each_step_of_a_move,
    topics_are_created_around_a_cordon,
    consumers_are_near_followers_that_lag,
    leader_removes_itself_while_a_voter_is_away,
    change_of_voters_is_truncated,
    voter_returns_with_an_empty_disk,
    nodes_crash_at_each_step_of_a_voter_change,
)
FIVE_WITH_TRANSACTIONS = (all_partitions_move_during_a_transaction,)
