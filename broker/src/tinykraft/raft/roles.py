"""Lists the roles of a quorum replica and the allowed transitions, as Kafka's ``QuorumState`` does (KIP-595, KIP-996).

An observer fetches the log but has no vote, so it is unattached or a follower; or resigned, if it led and removed itself.
"""

from enum import StrEnum


class Role(StrEnum):
    UNATTACHED = "unattached"
    PROSPECTIVE = "prospective"
    CANDIDATE = "candidate"
    LEADER = "leader"
    FOLLOWER = "follower"
    RESIGNED = "resigned"


# A replica becomes:
# - unattached when it knows no leader and is not running for election, as after learning of a higher epoch or granting a vote;
# - prospective (asking for pre-votes) when its election or fetch timeout expires, or it loses an election;
# - a candidate when a majority grants its pre-vote, and the leader when a majority grants its vote;
# - a follower when it learns who leads;
# - resigned when it leads and shuts down, has a disk error, is removed, or is no longer fetched from by a majority.
TRANSITIONS: dict[Role, frozenset[Role]] = {
    Role.UNATTACHED: frozenset({Role.UNATTACHED, Role.PROSPECTIVE, Role.FOLLOWER}),
    Role.PROSPECTIVE: frozenset({Role.UNATTACHED, Role.CANDIDATE, Role.FOLLOWER}),
    Role.CANDIDATE: frozenset({Role.UNATTACHED, Role.PROSPECTIVE, Role.LEADER, Role.FOLLOWER}),
    Role.LEADER: frozenset({Role.UNATTACHED, Role.FOLLOWER, Role.RESIGNED}),
    Role.FOLLOWER: frozenset({Role.UNATTACHED, Role.PROSPECTIVE, Role.FOLLOWER}),
    Role.RESIGNED: frozenset({Role.UNATTACHED, Role.FOLLOWER}),
}
OBSERVER_ROLES = frozenset({Role.UNATTACHED, Role.FOLLOWER})


def check(before: Role, after: Role, *, voter: bool = True) -> None:
    assert after in TRANSITIONS[before], f"a voter cannot go from {before} to {after}"
    assert voter or after in OBSERVER_ROLES or before is Role.LEADER, f"an observer cannot be {after}"
