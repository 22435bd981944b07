"""Consumer groups and share groups under faults, seed by seed: everything that was promised holds (`simulation.groups`)."""

from collections import Counter

import pytest
from simulation.groups.kinds import CONSUMER_GROUPS, KINDS, SHARE_GROUPS
from simulation.scenario import run

from .seeds import seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
SEEDS = 25
RUNS = [
    one
    for kind in KINDS
    for one in seeds(kind, kind, quick=int(kind in (CONSUMER_GROUPS, SHARE_GROUPS)), full=1, soak=SEEDS, fresh=4)
]
DANGEROUS = (
    *("coordinator move", "truncation by epoch", "__consumer_offsets compacted", "response lost", "topic grown"),
    *("partitions revoked", "classic member assigned", "member superseded"),
    *("left with epoch -1", "left with epoch -2", "UNKNOWN_MEMBER_ID", "UNRELEASED_INSTANCE_ID"),
    *(f"{verdict} confirmed" for verdict in ("ACCEPT", "RELEASE", "REJECT", "RENEW")),
    *("record delivered again", "record taken over within its lock", "record used up", "acknowledgement refused"),
    *("aborted record left out", "records deleted", "SHARE_SESSION_NOT_FOUND", "ShareFetch: NOT_LEADER_OR_FOLLOWER"),
)


@pytest.mark.parametrize(("kind", "seed"), RUNS)
def test_what_was_promised_holds(kind: str, seed: int) -> None:
    outcome = run(seed, kind)
    assert outcome.acknowledged
    assert outcome.occurrences["coordinator reloaded"]
    assert sum(outcome.struck.values()) >= 5
    assert (outcome.lost, outcome.beyond_budget) == (0, False)


@pytest.mark.soak
@pytest.mark.timeout(900)  # on a busy machine
def test_the_runs_meet_what_is_dangerous() -> None:
    """With seeds that no other test runs."""
    occurred: Counter[str] = Counter()
    for kind in KINDS:
        for seed in range(SEEDS, SEEDS + 10):
            occurred.update(run(seed, kind).occurrences)
    assert [name for name in DANGEROUS if not occurred[name]] == []
