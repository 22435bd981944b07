"""Runs simulated consumer groups and share groups under random faults. A run raises if it violates an invariant.

`DANGEROUS` names the rare events, as counted in `Outcome.occurrences`, that the runs must exercise to be meaningful.
"""

import pytest
from simulation.groups.kinds import CONSUMER_GROUPS, KINDS, SHARE_GROUPS
from simulation.scenario import Outcome

from .seeds import never_occurred, outcome_of, seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
SEEDS_MAX = 10
RUNS = [case for kind in KINDS for case in seeds(kind, kind, tier="quick" if kind in (CONSUMER_GROUPS, SHARE_GROUPS) else "ci")]
# Epochs -1 and -2 are a member's final and a static member's temporary leave (KIP-848). The last three lines are about share
# groups (KIP-932), where a record is "used up" when it reaches its delivery limit.
DANGEROUS = (
    *("coordinator move", "truncation by epoch", "__consumer_offsets compacted", "response lost", "topic grown"),
    *("partitions revoked", "classic member assigned", "member superseded"),
    *("left with epoch -1", "left with epoch -2", "UNKNOWN_MEMBER_ID", "UNRELEASED_INSTANCE_ID"),
    *(f"{verdict} confirmed" for verdict in ("ACCEPT", "RELEASE", "REJECT", "RENEW")),
    *("record delivered again", "record taken over within its lock", "record used up", "acknowledgement refused"),
    *("aborted record left out", "records deleted", "SHARE_SESSION_NOT_FOUND", "ShareFetch: NOT_LEADER_OR_FOLLOWER"),
)


def checked_run(kind: str, seed: int) -> Outcome:
    outcome = outcome_of(kind, seed)
    assert outcome.acknowledged
    assert outcome.occurrences["coordinator reloaded"]
    assert sum(outcome.struck.values()) >= 5
    assert (outcome.lost, outcome.beyond_budget) == (0, False)
    return outcome


@pytest.mark.parametrize(("kind", "seed"), RUNS)
def test_groups_keep_all_invariants_under_random_faults(kind: str, seed: int) -> None:
    checked_run(kind, seed)


@pytest.mark.soak
@pytest.mark.timeout(900)  # on a busy machine
def test_every_dangerous_event_occurs_in_some_run() -> None:
    assert never_occurred(DANGEROUS, KINDS, SEEDS_MAX, checked_run) == []
