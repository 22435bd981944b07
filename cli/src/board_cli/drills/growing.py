"""The drill (experiment) that adds a broker while simulated users post, rebalances the topics, and removes the broker again.

Its quiz question is when a new broker gets replicas of existing topics. The result is `Outcome(index of the answer, whether the
lesson's statement holds, measurements)`. `drill.view` polls the cluster, and `drill.report` prints a step.
"""

from tinykraft_cluster.values import Cluster

from board_cli.drills import labels, observers, texts
from board_cli.drills.drill import SHORT_SECONDS, Drill, Outcome
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.scaling import brokers
from board_cli.services import TOPICS

EMPTY_SECONDS = 3.0  # How long to watch whether the new broker gets replicas without a rebalance.
REBALANCE = ("rebalance", *(f"--topic={topic}" for topic in TOPICS))

AT_ONCE, AFTER_REASSIGNMENT, NEVER = range(3)  # Indexes of the answers in `board_lessons.drills`.


def new_broker(drill: Drill) -> Outcome:
    cluster = drill.processes.cluster()
    broker_id = brokers.free_id(drill.layout)
    drill.picture.follow(observers.replicas(), chart=labels.REPLICAS_OF_BOARD)
    drill.view.snapshot()
    with drill.posting() as posting:
        drill.report(texts.ADD_BROKER, broker=broker_id)
        # The broker is marked for removal at once, so the supervisor (`./board up`) removes it even if this drill fails.
        brokers.start(cluster, broker_id, removing=broker_id, is_of_drill=True)
        drill.view.skip_changes()  # Otherwise the planned changes of this drill would be reported as failures and recoveries.
        if not posting.wait_for_next(SHORT_SECONDS):
            raise CliError(f"no post arrived within {SHORT_SECONDS:.0f} s; see {PROGRAM} status")
        drill.view.poll_until(lambda snapshot: _counts_of(snapshot, broker_id)[0] > 0, EMPTY_SECONDS)  # Expected to time out.
        old_count, _ = _report_counts(drill, broker_id)
        drill.report(texts.REBALANCE, broker=broker_id)
        cluster.move_replicas(*REBALANCE)
        drill.view.skip_changes()
        new_count, leaders = _report_counts(drill, broker_id)
        drill.report(texts.REMOVE_BROKER, broker=broker_id)
        brokers.remove(cluster, broker_id)
        drill.view.skip_changes()
        facts = drill.settle(posting)  # Waits until the posts are visible, and counts those that are lost.
    answer = gets_replicas(before=old_count, after=new_count)
    counts = {"replicas_before": old_count, "replicas_after": new_count, "leaders_after": leaders}
    return Outcome(answer, answer == AFTER_REASSIGNMENT and not facts["lost"], {**counts, **facts})


def gets_replicas(*, before: int, after: int) -> int:
    """Choose the answer from the new broker's number of replicas before and after the rebalance."""
    if before:
        return AT_ONCE
    return AFTER_REASSIGNMENT if after else NEVER


def _report_counts(drill: Drill, broker_id: int) -> tuple[int, int]:
    """Wait until all replicas are in sync, then report and return the broker's numbers of replicas and of leaderships."""
    drill.in_sync()
    snapshot = drill.view.watch(lambda snapshot: snapshot.in_sync, SHORT_SECONDS, "every replica is in the ISR")
    replicas, leaders = _counts_of(snapshot, broker_id)
    drill.report(texts.BROKER_SHARE, broker=broker_id, replicas=replicas, leaders=leaders)
    drill.linger()  # Pauses if a user follows the drill on a web page.
    return replicas, leaders


def _counts_of(snapshot: Cluster, broker_id: int) -> tuple[int, int]:
    """Count the partitions of the board's topics that have a replica on this broker, and those that it leads."""
    partitions = [partition for partition in snapshot.partitions.values() if partition.topic in TOPICS]
    replicas = sum(broker_id in partition.replicas for partition in partitions)
    leaders = sum(broker_id == partition.leader for partition in partitions)
    return replicas, leaders
