"""Runs every fault script against the unmodified broker: no invariant may fail, and the script's dangerous events must occur.

A fault script is a named, fixed sequence of faults in a deterministic simulation of the brokers (`simulation.scripted`).

In the names below, a "move" of a partition is a reassignment, a "holder" is the share group member that has locked a record,
"latest" is a compacted topic, and ELR are the eligible leader replicas (KIP-966).
"""

import pytest
from simulation.oracle import InvariantBroken
from simulation.scripted import RANDOM_SCRIPTS, SCRIPTS, run
from simulation.scripted.scenario import ScriptedScenario

from .seeds import seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
# The events that each script must cause, as counted in `Outcome.occurrences`. Without them it would test nothing.
OCCURRENCES = {
    "disk-is-full-for-a-first-batch": ("KAFKA_STORAGE_ERROR",),
    "leader-is-cut-off": ("truncation by epoch",),
    "leader-dies-before-answering": ("duplicate answered as one",),
    "leader-dies-while-a-follower-lags": ("ISR shrink", "ISR expand"),
    "last-of-the-isr-dies": ("NOT_ENOUGH_REPLICAS_AFTER_APPEND", "election from the ELR"),
    "records-are-deleted": ("records deleted",),
    "coordinator-dies-after-pruning": ("__consumer_offsets compacted", "coordinator move"),
    "controller-dies": ("the dead one was the controller", "FetchSnapshot"),
    "controller-dies-while-fencing": ("controller change while fencing",),
    "disk-of-a-leader-fails": ("read error", "fsync behind a long queue", "no descriptor"),
    "two-lose-power-and-the-third-stops": ("unclean election",),
    "controller-loses-its-disk": ("disk replaced", "ISR expand"),
    "voter-loses-its-disk-while-another-lags": ("disk replaced",),
    "replica-with-stale-metadata-compacts-and-leads": ("__consumer_offsets compacted", "coordinator move"),
    "keys-are-written-twice": ("compacted topic read",),
    "leader-dies-with-an-unreplicated-marker": ("truncation by epoch", "a reader is held back"),
    "coordinator-dies-before-the-markers": ("transaction coordinator move",),
    "group-coordinator-dies-after-an-abort": ("abort in the older protocol", "coordinator move"),
    "power-fails-after-an-abort": ("abort in version 2", "a reader drops an aborted record"),
    "markers-are-compacted-while-a-follower-is-away": ("latest compacted", "__transaction_state compacted"),
    "workers-die-in-their-transactions": ("a reader is held back", "a reader drops an aborted record"),
    "workers-come-back-as-zombies": ("a fenced producer goes on", "worker fenced", "INVALID_PRODUCER_EPOCH", "PRODUCER_FENCED"),
    "marker-overtakes-a-write": ("late Produce refused",),
    "commit-arrives-again-in-the-next-transaction": ("late EndTxn refused",),
    "coordinator-dies-during-a-hand-over": ("coordinator move", "partitions revoked"),
    "member-never-lets-go": ("UNKNOWN_MEMBER_ID",),
    "member-lets-go-too-late": ("UNKNOWN_MEMBER_ID",),
    "member-comes-back-as-a-zombie": ("a superseded member's commit is refused",),
    "member-dies-with-its-coordinator": ("coordinator move", "topic grown"),
    "static-member-is-started-twice": ("UNRELEASED_INSTANCE_ID",),
    "group-converts-there-and-back": ("classic member assigned", "coordinator move"),
    "holder-keeps-a-record-beyond-its-lock": ("RENEW confirmed", "record delivered again"),
    "holder-dies": ("record taken over within its lock",),
    "leader-dies-with-a-hole-in-its-state": ("record delivered again",),
    "leader-is-replaced-under-a-holder": ("an acknowledgement: NOT_LEADER_OR_FOLLOWER",),
    "records-are-released-until-they-are-archived": ("record used up", "aborted record left out"),
    "move-waits-for-a-dead-broker": ("move cancelled", "move completed"),
    "nodes-crash-at-each-step-of-a-move": ("leader moved away",),
    "all-partitions-move-during-a-transaction": ("__transaction_state moved", "__consumer_offsets moved", "latest moved"),
    "consumers-are-near-followers-that-lag": ("consumer redirected", "read from a follower"),
    "only-voter-is-replaced": ("leader of the quorum removed", "snapshot with changed voters"),
    "change-of-voters-is-truncated": ("metadata truncation",),
    "voter-returns-with-an-empty-disk": ("disk replaced", "voter removed", "voter added"),
    "broker-leaves-while-a-new-replica-leads": ("move given a new target", "broker unregistered"),
    "stopped-broker-has-a-hidden-topic": ("decommission failed",),
    "commands-meet-a-throttle-set-by-hand": ("rebalance failed", "decommission was interrupted"),
    "power-fails-after-a-decommission": ("durable records moved",),
}
# A power cut of all replicas loses acknowledged records. The run reports that, and still passes.
BEYOND_BUDGET = "all-lose-power"
# A single broker guarantees only what it has fsynced.
MAY_LOSE = "power-fails"
QUICK = "leader-is-cut-off"  # The only script of the quick tier.
# The scripts with random faults are run by test_growing_runs.py.
FIXED = [name for name in SCRIPTS if name not in RANDOM_SCRIPTS]
TIERS = dict.fromkeys(FIXED, "full") | dict.fromkeys(FIXED[::4], "ci") | {QUICK: "quick"}
RUNS = [case for name, tier in TIERS.items() for case in seeds(name, name, tier=tier)]


@pytest.mark.parametrize(("script", "seed"), RUNS)
def test_script_keeps_all_invariants_and_causes_its_expected_events(script: str, seed: int) -> None:
    outcome = run(seed, script)
    assert [name for name in OCCURRENCES.get(script, ()) if not outcome.occurrences.get(name)] == []
    assert outcome.beyond_budget == (script == BEYOND_BUDGET)
    if script != MAY_LOSE:
        assert bool(outcome.lost) == outcome.beyond_budget


def test_script_names_in_this_file_exist() -> None:
    assert {*OCCURRENCES, BEYOND_BUDGET, MAY_LOSE, QUICK} <= SCRIPTS.keys()


def test_script_that_times_out_fails_with_its_replay_command(monkeypatch: pytest.MonkeyPatch) -> None:
    def hopeless(scenario: ScriptedScenario) -> None:
        monkeypatch.setattr("simulation.scripted.scenario.WAIT_MS_MAX", 100)
        scenario.wait_until("pigs fly", lambda: False)

    with pytest.raises(InvariantBroken, match=r"^the script has waited in vain for 100 ms until pigs fly\n") as raised:
        ScriptedScenario(hopeless, "process", 7).run()
    assert str(raised.value).endswith("replay it: ./board simulate --kind hopeless --seed 7")
