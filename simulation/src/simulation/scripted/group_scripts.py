"""Fault scripts for a simulated cluster with a consumer group (KIP-848) or a share group (KIP-932).

Each function drives the group into one dangerous situation, in which the simulation's general invariants must hold. A member that
`clings` does not give up revoked partitions. A consumer's `belief.owned`
is what it believes it owns, and `assigned` what it should own. `run.let_keep()` makes a member keep a record, and returns that
member and the delivery (`hold`). `run.team.event_counts` counts events and error codes.
"""

from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType

from simulation.groups.deliveries import SERVED_WITHIN_MS  # how long after it was sent a fetch may still be served
from simulation.groups.kinds import HEARTBEAT_MS, LOCK_MS
from simulation.groups.members import TIMEOUTS
from simulation.groups.team import PLACES  # the number of members, each of which has a slot ("place")
from simulation.scripted.group_scenario import ScriptedConsumerGroup, ScriptedShareGroup

# Consumer groups.


def coordinator_dies_during_a_hand_over(run: ScriptedConsumerGroup) -> None:
    """Restart the coordinator while a new member waits for a partition that its owner has not given up."""
    owner = run.begin_a_hand_over()  # replaces member 2; `owner` clings to the partition that the new member is to get
    run.let_pass(HEARTBEAT_MS)
    run.restart_coordinator()
    run.let_pass(2 * HEARTBEAT_MS)
    run.member(0).clings = run.member(1).clings = False
    run.wait_until(f"{owner.name} has let go", lambda: owner.belief.owned <= owner.assigned)
    run.wait_until_settled()


def member_never_lets_go(run: ScriptedConsumerGroup) -> None:
    """Let a member send heartbeats but never give up a revoked partition, so that the rebalance timeout removes it."""
    owner = run.begin_a_hand_over()
    revoked_partitions = owner.belief.owned - owner.assigned
    run.wait_until(
        "the successor has the partition",
        lambda: revoked_partitions <= run.member(2).belief.owned or not revoked_partitions & owner.belief.owned,
    )


def member_lets_go_too_late(run: ScriptedConsumerGroup) -> None:
    """Let a member give up a partition while a heartbeat is in flight, and be removed before the next one reports it."""
    owner = run.begin_a_hand_over()
    run.let_pass(TIMEOUTS.rebalance_ms - 2 * HEARTBEAT_MS)  # until shortly before the rebalance timeout
    run.wait_until(f"{owner.name} has sent a heartbeat", lambda: owner.doing == "a heartbeat")
    owner.is_stalled = True  # suspends the member
    owner.belief.owned &= owner.assigned  # gives up the revoked partition
    run.let_pass(2 * HEARTBEAT_MS)
    run.member(0).clings = run.member(1).clings = owner.is_stalled = False
    run.wait_for_more("refusals", lambda: run.team.event_counts["UNKNOWN_MEMBER_ID"])
    run.wait_until_settled()


def member_comes_back_as_a_zombie(run: ScriptedConsumerGroup) -> None:
    """Stall a member until its partition has gone to another, and then let it commit."""
    zombie = run.member(1)
    zombie.is_stalled = True
    run.wait_until(f"{zombie.name} is superseded", lambda: zombie.belief.superseded)  # another member owns its partition
    zombie.is_stalled = False
    zombie.spawn(zombie.commit_everything())
    run.wait_until_settled()


def member_dies_with_its_coordinator(run: ScriptedConsumerGroup) -> None:
    """Kill a member and the coordinator, so that the next coordinator never hears from it. Then add a partition."""
    run.member(1).end()  # kills the member
    run.restart_coordinator()
    run.team.replace(1)
    run.wait_until_settled()
    run.complete("added a partition", run.admin, run.team.grow())


def static_member_is_started_twice(run: ScriptedConsumerGroup) -> None:
    """Start a second process with a static member's instance id. It must wait until the first has left."""
    original = run.member(0)
    run.team.replace(0)
    run.wait_for_more("refusals", lambda: run.team.event_counts["UNRELEASED_INSTANCE_ID"], 2)
    original.leaving = True
    run.wait_until_settled()


def group_converts_there_and_back(run: ScriptedConsumerGroup) -> None:
    """Convert the group to the classic protocol and back, member by member. Restart the coordinator before the last change."""
    for classic in (1, 0):
        run.team.classic = classic  # the probability that a new member uses the classic protocol
        for place in reversed(range(PLACES)):
            run.let_leave(place)
            if classic and place == 0:
                run.restart_coordinator()
            run.wait_until_the_others_own_everything()
            run.team.replace(place)
            run.wait_until_settled()


# Share groups.


def holder_keeps_a_record_beyond_its_lock(run: ScriptedShareGroup) -> None:
    """Renew a lock for a while, let it expire so that another member gets the record, and then acknowledge too late."""
    member, hold = run.let_keep()
    run.let_pass(LOCK_MS * 3 // 2)
    member.renews = False
    run.wait_for_delivery(hold)
    member.withholds_acks = False


def holder_dies(run: ScriptedShareGroup) -> None:
    """Kill a member that holds a record. Its connection closes, so the record is redelivered before the lock expires."""
    member, hold = run.let_keep()
    member.end()
    run.wait_for_delivery(hold)


def leader_dies_with_a_hole_in_its_state(run: ScriptedShareGroup) -> None:
    """Restart the share coordinator, and then the leader while one record is held and a later one is accepted."""
    _, hold = run.let_keep()  # only to choose a partition, `hold.index`
    run.restart_leader(run.state_partition(hold.index))
    for member in run.team.members:
        member.withholds_acks = False
    run.wait_for_more("accepted records", lambda: run.team.event_counts["ACCEPT confirmed"], 10)
    # Each fetch that the restart left unanswered may count as a delivery. With too many, the checks would excuse a lost record
    # as having reached its delivery limit. So let these fetches expire, and below wait until at most one could count.
    run.let_pass(SERVED_WITHIN_MS)
    member, hold = run.let_keep()
    run.wait_for_later_accept(hold)
    run.wait_until("few fetches wait", lambda: run.team.deliveries.most_deliveries(hold.index, hold.offset, 0) <= hold.count + 1)
    run.restart_leader((run.team.topic_id, hold.index))
    member.end()


def leader_is_replaced_under_a_holder(run: ScriptedShareGroup) -> None:
    """Replace a leader without its knowledge. A member then accepts a record there that the new leader has delivered again."""
    member, hold = run.let_keep(run.partition_apart())  # its leader is neither the controller nor a coordinator
    key = (run.team.topic_id, hold.index)
    leader = run.leader(key)
    with run.without_quorum(leader):
        run.wait_for_new_leader(key, leader)
        for other in run.team.members:
            other.brokers = tuple(host.name for host in run.others(leader))  # only these know the new leader
            other.routes.doubt(*key)  # drops the cached leader
        run.wait_for_delivery(hold)
        member.withholds_acks = False
        run.let_pass(LOCK_MS)


def records_are_released_until_they_are_archived(run: ScriptedShareGroup) -> None:
    """Release every record until it reaches the delivery limit, while transactions commit and abort."""
    for member in run.team.members:
        member.verdict = AcknowledgeType.RELEASE
    run.wait_for_more("last deliveries", lambda: run.team.event_counts["last delivery"], 5)
    for member in run.team.members:
        member.verdict = None
    run.wait_for_more("aborted transactions", lambda: run.team.history.event_counts["transaction aborted"])


CONSUMER_GROUPS = (
    coordinator_dies_during_a_hand_over,
    member_never_lets_go,
    member_lets_go_too_late,
    member_comes_back_as_a_zombie,
    member_dies_with_its_coordinator,
    static_member_is_started_twice,
    group_converts_there_and_back,
)
SHARE_GROUPS = (
    holder_keeps_a_record_beyond_its_lock,
    holder_dies,
    leader_dies_with_a_hole_in_its_state,
    leader_is_replaced_under_a_holder,
    records_are_released_until_they_are_archived,
)
