"""Runs simulated clusters with reassignments and voter changes under random faults. A run raises if it violates an invariant.

`DANGEROUS` names the rare events, as counted in `Outcome.occurrences`, that the runs must exercise to be meaningful.

A "move" is a partition reassignment. `RANDOM_SCRIPTS` are scripted runs that also have random faults, and `Quorum` lists the ways
in which a run's controller quorum can be set up.
"""

import pytest
from simulation.growing.kinds import KINDS, Quorum
from simulation.scenario import Outcome
from simulation.scripted import RANDOM_SCRIPTS

from .seeds import never_occurred, outcome_of, seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
SEEDS_MAX = 10
# The kinds of the full tier, which cover every cluster layout and every workload.
FULL = (
    "growing-3-4",
    "growing-1-3-transactions",
    "growing-5-consumer-groups",
    "growing-1-3-share-groups",
    "commands-run-under-faults",
)
RUNS = [case for kind in (*KINDS, *RANDOM_SCRIPTS) for case in seeds(kind, kind, tier="full" if kind in FULL else "soak")]
DANGEROUS = (
    *("move completed", "move cancelled", "move given a new target", "leader moved away", "disk replaced"),
    *(f"{topic} moved" for topic in ("__consumer_offsets", "__transaction_state", "__share_group_state", "compacted", "latest")),
    *(f"{command} {end}" for command in ("rebalance", "decommission") for end in ("succeeded", "failed", "was interrupted")),
    *("broker unregistered", "durable records moved", "KAFKA_STORAGE_ERROR"),
    *("read from a follower", "consumer redirected"),
    *("quorum upgraded", "voter added", "voter removed", "leader of the quorum removed", "snapshot with changed voters"),
    *(quorum.value for quorum in Quorum),
)


def checked_run(kind: str, seed: int) -> Outcome:
    outcome = outcome_of(kind, seed)
    assert outcome.acknowledged
    assert outcome.struck
    assert (outcome.lost, outcome.beyond_budget) == (0, False)
    return outcome


@pytest.mark.parametrize(("kind", "seed"), RUNS)
def test_reconfigured_cluster_keeps_all_invariants_under_random_faults(kind: str, seed: int) -> None:
    checked_run(kind, seed)


@pytest.mark.soak
@pytest.mark.timeout(900)  # on a busy machine
def test_every_dangerous_event_occurs_in_some_run() -> None:
    assert never_occurred(DANGEROUS, (*RANDOM_SCRIPTS, *KINDS), SEEDS_MAX, checked_run) == []
