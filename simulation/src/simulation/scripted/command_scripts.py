"""Fault scripts that run `tinykraft rebalance` and `tinykraft decommission` against a simulated cluster.

Each function drives the cluster into one dangerous situation, in which the checks of `command_scenario` and the simulation's
general invariants must hold. A "move" is a partition reassignment. The last two scripts draw commands and faults from the seed.
`run.succeed` runs a command that must succeed, and `run.command` one that may fail or is interrupted when `until` holds.
`run.run_without_effect` runs one that must change nothing. `run.partition` is the first partition of TOPIC, the test topic.
"""

import random
from collections.abc import Sequence
from typing import Any

from tinykraft.config import BrokerConfig
from tinykraft.config.security import STANDARD_AUTHORIZER

from simulation import cluster_faults
from simulation.growing.cluster import FAULTS_PAUSE_MS
from simulation.scripted.command_scenario import ScriptedCommands
from simulation.scripted.scenario import TOPIC

ORDERS = "orders"  # the name of an extra topic
# Throttles in bytes per second. SLOW makes a move take a while, but still exceeds what the clients write.
SLOW, FAST = 60_000, 10**9
FLUSH_MS = 1000
FAULTS_MS, DECOMMISSION_MS_MAX = 6000, 4000  # how long random faults last, and the time limit of a decommission
FAULTS = (  # names from `cluster_faults`; a repeated name is drawn more often
    *("kill", "kill-within", "stop", "pause-short", "cut", "isolate", "quorum-cut", "controller-dies", "slow-fsync"),
    *["disk-full"] * 4,
    *cluster_faults.POWER_CUTS * 2,
)


def broker_leaves_while_a_new_replica_leads(run: ScriptedCommands) -> None:
    """Decommission a dead broker that is the target of a stuck move, while the other target already leads the partition."""
    old, new, dead, _ = run.brokers
    key = run.add_topic(ORDERS, 1, {"unclean.leader.election.enable": "true", "min.insync.replicas": "1"}, on=[old])
    # First move TOPIC off the two brokers that will be killed.
    run.succeed("rebalance", topic=[TOPIC], replication_factor=2)
    run.move(run.partition, [new, run.brokers[-1]])
    run.wait_until_moved(run.partition)
    run.kill_and_wait(dead)
    run.move(key, [new, dead])
    run.wait_until("the first new replica is in sync", lambda: new in run.isr(key))
    run.kill(old)
    run.wait_for_new_leader(key, old)
    run.wait_for_more("records on the new leader", lambda: run.committed_end(key), run.pace.records_max + 1)  # over one batch
    run.succeed("decommission", broker=run.id_of(dead))


def only_old_replica_restarts_during_a_move(run: ScriptedCommands) -> None:
    """Restart the only old replica of a topic with unclean elections, before the new replica has copied the records."""
    old = run.outsider(run.partition)  # a broker without a replica of TOPIC
    key = run.add_topic(ORDERS, 1, {"unclean.leader.election.enable": "true", "min.insync.replicas": "1"}, on=[old])
    run.wait_for_more("records", lambda: run.committed_end(key), 20)
    # A throttle of one byte per second stalls the move, and the command is interrupted as soon as the move has begun.
    run.command("decommission", broker=run.id_of(old), throttle=1, until=lambda: run.state(key).is_moving)
    run.kill_and_wait(old)
    run.let_pass(500)
    old.start()
    run.wait_until("the old replica is back", lambda: not run.is_fenced(old))
    run.succeed("decommission", broker=run.id_of(old), throttle=FAST)


def stopped_broker_has_a_hidden_topic(run: ScriptedCommands) -> None:
    """Decommission a broker with the only replica of a topic that an ACL hides from the command. It must refuse."""
    for host in run.hosts:
        host.settings |= {"authorizer.class.name": STANDARD_AUTHORIZER, "allow.everyone.if.no.acl.found": "true"}
        host.config = BrokerConfig(host.settings)
        run.restart(host)
    run.wait_until_whole()  # all brokers are up and in sync
    leaving = run.outsider(run.partition)
    run.add_topic(ORDERS, 1, {}, on=[leaving])
    run.retry_until_done(lambda: run.operator.hide_topic(ORDERS, run.terminal.name))  # the host on which commands run
    run.let_pass(100)
    run.run_without_effect("decommission", broker=run.id_of(leaving))
    run.kill_and_wait(leaving)
    run.run_without_effect("decommission", broker=run.id_of(leaving))


def commands_meet_a_throttle_set_by_hand(run: ScriptedCommands) -> None:
    """With manual throttles set, run a command for an unknown broker, a refused one, and one that is interrupted and rerun."""
    key = run.partition
    run.move(key, [*run.followers(key), run.leader(key)])
    run.throttle_by_hand()
    run.run_without_effect("decommission", broker=99)
    run.run_without_effect("rebalance", replication_factor=5, throttle=FAST)
    leaving = run.id_of(run.leader(key))
    run.command("decommission", broker=leaving, throttle=1, until=lambda: run.state(key).is_moving)
    run.succeed("decommission", broker=leaving, throttle=FAST)


def power_fails_after_a_decommission(run: ScriptedCommands) -> None:
    """Move a single replica whose records are all fsynced, and cut the power of all brokers as soon as the move ends."""
    leaving = run.outsider(run.partition)
    key = run.add_topic(ORDERS, 1, {}, on=[leaving])
    for producer in run.producers:
        producer.stopping = True
    run.wait_until("all writes are acknowledged", lambda: not any(producer.unanswered for producer in run.producers))
    for host in run.brokers:
        host.restart_after_ms = 0
        host.stop()
        run.wait_until(f"{host.name} has fsynced and restarted", lambda: host.ready)  # noqa: B023 - it is called at once
        run.wait_until_whole()
    run.audit.budget.unlimited = True  # lifts the limit on how many hosts may lose unsynced data at once
    run.command("decommission", broker=run.id_of(leaving), until=lambda: run.id_of(leaving) not in run.state(key).replicas)
    for host in run.brokers:
        run.cut_power(host)


def broker_with_a_full_disk_is_decommissioned(run: ScriptedCommands) -> None:
    """Decommission a partition's leader whose disk stays full."""
    full = run.leader(run.partition)
    full.storage.capacity_bytes = full.storage.used_bytes
    deadline_ms = run.simulation.clock.now_ms + DECOMMISSION_MS_MAX
    run.succeed("decommission", broker=run.id_of(full), until=lambda: run.simulation.clock.now_ms >= deadline_ms)
    run.wait_until("the full broker has deleted its replica", lambda: run.under_test.removed_log_left() is None)
    run.wait_for_writes()


def commands_run_under_faults(run: ScriptedCommands) -> None:
    """Run random commands while disks fill up, and the power fails wherever another replica has the records."""
    _run_commands(run, FAULTS, {"flush.ms": str(FLUSH_MS)})


def commands_run_through_power_cuts(run: ScriptedCommands) -> None:
    """Run random commands with flush.messages=1, so that the power may also fail everywhere at once."""
    flushed = {"flush.messages": "1"}
    run.retry_until_done(lambda: run.operator.configure_topic(TOPIC, flushed))
    run.let_pass(FLUSH_MS)
    run.audit.budget.unlimited = True  # lifts the limit on how many hosts may lose unsynced data at once
    _run_commands(run, (*FAULTS, *cluster_faults.POWER_CUTS_TOGETHER * 3), flushed)


def _run_commands(run: ScriptedCommands, faults: Sequence[str], settings: dict[str, str]) -> None:
    """Run random commands during the faults. Afterwards rebalance and decommission must succeed, and remove all leftovers."""
    rng, clock = run.simulation.rng("commands"), run.simulation.clock
    run.add_topic(ORDERS, 3, settings)
    run.throttle_by_hand()
    run.plan.pause_ms = FAULTS_PAUSE_MS  # `plan` injects the random faults, at these intervals
    run.plan.begin(faults, clock.now_ms + FAULTS_MS)
    while not run.plan.over:
        _run_any_command(run, rng)
        run.let_pass(rng.randint(0, 300))
    for host in run.hosts:
        # A broker may fail to start on a full disk, so remove these failures from the list that the final checks read.
        host.not_started[:] = [reason for reason in host.not_started if "no space left" not in reason]
    run.wires.heal()
    run.wait_until_whole()
    run.succeed("rebalance", replication_factor=3, throttle=FAST)
    run.succeed("decommission", broker=run.id_of(rng.choice(run.brokers)))


def _run_any_command(run: ScriptedCommands, rng: random.Random) -> None:
    """Run a rebalance, or decommission a live or killed broker. Either is interrupted at a random time."""
    clock, host = run.simulation.clock, rng.choice(run.brokers)
    if rng.randrange(3) == 0:
        # Start another move, which the command finds in progress.
        key = rng.choice(list(run.audit.view.partitions))
        run.complete("tried a move", run.operator, run.move_request(key, rng.sample(run.brokers, rng.choice((2, 3)))))
    interrupt_at_ms = clock.now_ms + rng.choice((rng.randint(0, 1500), 5000))
    options: dict[str, Any] = {"throttle": rng.choice((None, SLOW, FAST)), "until": lambda: clock.now_ms >= interrupt_at_ms}
    if rng.randrange(2):
        run.command("rebalance", topic=[ORDERS], replication_factor=rng.choice((None, 1, 2, 2, 3)), **options)
        return
    if host.ready and rng.randrange(2):
        run.kill(host)
    run.command("decommission", broker=run.id_of(host), **options)
    host.restart_after_ms = 100
    host.start()


FOUR_BROKERS = (  # the scripts, grouped by the cluster that they need
    broker_leaves_while_a_new_replica_leads,
    only_old_replica_restarts_during_a_move,
    stopped_broker_has_a_hidden_topic,
    commands_meet_a_throttle_set_by_hand,
    power_fails_after_a_decommission,
    broker_with_a_full_disk_is_decommissioned,
    commands_run_under_faults,
)
FIVE_NODES = (commands_run_through_power_cuts,)
RANDOM = (commands_run_under_faults, commands_run_through_power_cuts)  # worth running with many seeds
