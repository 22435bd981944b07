"""Carries out the partition reassignments (moves) that `rebalance` and `decommission` plan, using only Kafka's admin requests.

It stores no local state. The controller knows the moves in progress, and the replication throttle is in the cluster's settings.
So a killed command continues when it is run again, from any machine: it waits for those moves, plans the rest, and cleans up.

`planner` and `move_checks` make the decisions. A `Layout` is a snapshot of the brokers, partitions and moves in progress.
All requests and waits go through `Cluster`, so that simulation tests can replace the network and the clock.
"""

import argparse
import contextlib
import sys
from collections.abc import Callable, Collection, Iterator
from typing import TypeVar

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse, TopicPartitions

from tinykraft.cli.balancing import move_checks
from tinykraft.cli.balancing.layout import Layout, print_plan, read_layout
from tinykraft.cli.balancing.move_progress import Progress, first_few, in_units
from tinykraft.cli.balancing.move_throttle import MoveThrottle
from tinykraft.cli.balancing.planner import Assignment
from tinykraft.cli.client import throttles
from tinykraft.cli.client.cluster import NO_LEADER, Cluster
from tinykraft.cli.client.configs import MIN_ISR
from tinykraft.cli.client.reassignments import (
    ELECTION_TIMEOUT_MS,
    ELECTIONS,
    PARTITIONS_PER_REQUEST,
    Moves,
    by_topic,
    check_may_reassign,
    joined,
    list_moves,
    name_of,
    partition_states,
    reassign,
)
from tinykraft.cli.client.retrying import through_failover
from tinykraft.cli.failures import Failure, Unavailable, check
from tinykraft.cli.options import EndedBySignal, Parser, at_least

T = TypeVar("T")
STALL_TIMEOUT_S = 300
# This bounds the extra disk space, and keeps a topic's list of throttled replicas below the 32 kB that a setting may have.
MOVES_AT_ONCE = 500


def add_move_options(parser: Parser) -> None:
    parser.add_argument("--dry-run", action="store_true", help="show the plan with every partition, and change nothing")
    parser.add_argument("--throttle", type=at_least(1), metavar="BYTES", help="bytes per second that each broker may copy")
    parser.add_argument(
        "--stall-timeout",
        type=at_least(1),
        default=STALL_TIMEOUT_S,
        metavar="SECONDS",
        help=f"stop waiting after this time without progress (default: {STALL_TIMEOUT_S})",
    )


class Mover:
    """The steps of a command: `resume`, `carry_out` and `finish`. In a dry run they only read and print."""

    def __init__(self, cluster: Cluster, options: argparse.Namespace, topics: Collection[str] | None = None) -> None:
        self._cluster, self._options, self._topics = cluster, options, topics
        self._throttle = MoveThrottle(cluster, options.throttle)
        self._has_shown_throttle = False
        # Fail fast on a wrong address: later requests are retried for long enough to outlast a broker's restart.
        try:
            cluster.node_ids()
        except Unavailable:
            cluster.node_ids()  # This asks the next bootstrap server.

    def retried(self, ask: Callable[[], T]) -> T:
        """Call `ask`, retrying during a broker or controller failover. It must be idempotent."""
        return through_failover(ask, self._cluster.clock)

    def layout(self) -> Layout:
        """Read the layout, leaving out the moves of unselected topics and of topics that the user may not describe."""
        layout = self.retried(lambda: read_layout(self._cluster, self._topics))
        return layout._replace(moves={key: move for key, move in layout.moves.items() if key in layout.states})

    def resume(self, leaving: int | None = None, planner: move_checks.Planner | None = None) -> Layout:
        """Wait for the moves in progress, and return the layout after them. Moves to a broker that leaves get a new target.

        `leaving` is the id of that broker. The next plan of `planner` is checked first, so that a refusal precedes any change.
        """
        layout = self.layout()
        if not layout.moves:
            return layout
        print(f"{len(layout.moves)} reassignment(s) are in progress. The plan starts from their result.", flush=True)
        redirected = move_checks.redirections(layout, leaving)
        move_checks.check_leaders(layout.states, redirected)
        moves = layout.moves | redirected
        partitions = [old._replace(replicas=moves[old.key].target) if old.key in moves else old for old in layout.partitions]
        result = layout._replace(partitions=partitions)
        planned = move_checks.moves_to(result, move_checks.plan_within_space(result, planner)) if planner else {}
        self._check_rights(planned | redirected, planned | moves)
        if redirected:
            targets = first_few([f"{name_of(key)} to {joined(move.target)}" for key, move in redirected.items()])
            print(f"{len(redirected)} of them wait for a broker that leaves, and go elsewhere: {targets}.", flush=True)
            self._warn(layout, redirected)
        if self._options.dry_run:
            return result
        if self._options.throttle is None:
            print("They keep any throttle that they were started with; --throttle changes it.", flush=True)
        with self._cleaning_up():
            self._set_throttle(moves)
            self._reassign(layout, redirected)
            if redirected:
                self._restart_stuck(redirected)
            Progress(self._cluster, moves).wait(self._options.stall_timeout)
        return self.layout()

    def carry_out(self, layout: Layout, targets: Assignment) -> None:
        """Check and print the plan, which maps partitions to new replicas. Then run its moves in batches, and wait for each."""
        moves = move_checks.moves_to(layout, targets)
        self._check_rights(moves, moves)
        print_plan(layout, moves, each_partition=self._options.dry_run)
        self._warn(layout, moves)
        if self._options.dry_run:
            return
        keys = list(moves)
        for start in range(0, len(keys), MOVES_AT_ONCE):
            batch = {key: moves[key] for key in keys[start : start + MOVES_AT_ONCE]}
            with self._cleaning_up():
                if len(batch) < len(moves):
                    print(f"Partitions {start + 1} to {start + len(batch)} of {len(moves)}:")
                self._set_throttle(batch)
                self._reassign(layout, batch)
                Progress(self._cluster, batch).wait(self._options.stall_timeout)

    def finish(self, *, elect: bool = True) -> None:
        """Remove the command's throttle, also that of an earlier run, and with `elect` let the preferred replicas lead."""
        if self._options.dry_run:
            print("This was a dry run: nothing was changed.")
            return
        self._throttle.remove()
        if elect:
            self.retried(self._elect_leaders)

    @contextlib.contextmanager
    def _cleaning_up(self) -> Iterator[None]:
        """On failure, remove the throttle unless moves go on, which would then run at full speed. A signal removes nothing."""
        again = "Moves that have started go on, with their throttle. Run the command again to finish and to remove the throttle."
        try:
            yield
        except EndedBySignal:
            print(f"Interrupted. {again}", file=sys.stderr)
            raise
        except (Failure, KafkaError):
            is_unfinished = True
            with contextlib.suppress(Failure, KafkaError):
                is_unfinished = self._throttle.remove() or bool(self.layout().moves)
            if is_unfinished:
                print(again, file=sys.stderr)
            raise

    def _check_rights(self, started: Moves, throttled: Moves) -> None:
        """Raises Failure or KafkaError if the user may not start or throttle these moves."""
        if started and not self._options.dry_run:
            self.retried(lambda: check_may_reassign(self._cluster.any()))
        self.retried(lambda: self._throttle.check(_moves_that_copy(throttled)))

    def _warn(self, layout: Layout, moves: Moves) -> None:
        settings = self.retried(lambda: throttles.topic_values(self._cluster, [MIN_ISR, move_checks.UNCLEAN_ELECTION]))
        for text in move_checks.warnings(layout, moves, settings):
            print(f"Warning: {text}", file=sys.stderr)

    def _set_throttle(self, moves: Moves) -> None:
        if self._options.throttle is not None and _moves_that_copy(moves) and not self._has_shown_throttle:
            print(f"Throttle: {in_units(self._options.throttle)}/s for each broker.")
            self._has_shown_throttle = True
        self._throttle.apply(_moves_that_copy(moves))

    def _reassign(self, layout: Layout, moves: Moves) -> None:
        # If the number of replicas is to stay, the controller refuses a plan that was made from the metadata of a lagging broker.
        same_factor = all(len(moves[old.key].target) == len(old.replicas) for old in layout.partitions if old.key in moves)

        def ask() -> list[str]:
            # Time has passed since the plan was made: topics may be gone, and leaders too.
            existing = partition_states(self._cluster, by_topic(moves))
            wanted = {key: move for key, move in moves.items() if key in existing}
            move_checks.check_leaders(existing, wanted)
            targets = {key: move.target for key, move in wanted.items()}
            try:
                return reassign(self._cluster.any(), targets, same_factor=same_factor)
            except KafkaError as error:
                if error.code != ErrorCode.UNSUPPORTED_VERSION:
                    raise
                # Version 0 of the request cannot ask for that check.
                return reassign(self._cluster.any(), targets)

        if moves and (refused := self.retried(ask)):
            raise Failure(f"the controller refused {first_few(refused)}")

    def _restart_stuck(self, redirected: Moves) -> None:
        """Cancel the redirected moves that still wait for a dropped replica, and start them again."""

        def cancel() -> list[str]:
            listed, states = list_moves(self._cluster.any()), partition_states(self._cluster, by_topic(redirected))
            stuck = move_checks.stuck_moves(states, listed, redirected)
            targets.update({key: redirected[key].target for key in stuck})
            return reassign(self._cluster.any(), dict.fromkeys(stuck))  # A target of None cancels the move.

        targets: Assignment = {}  # `cancel` fills it with the moves to start again.
        if refused := self.retried(cancel) or self.retried(lambda: reassign(self._cluster.any(), targets)):
            raise Failure(f"the controller refused {first_few(refused)}")

    def _elect_leaders(self) -> None:
        """Elect the in-sync preferred replicas. Raises Unavailable, to be retried, until the metadata shows them as leaders."""
        states = partition_states(self._cluster, self._topics)
        due = [key for key, state in states.items() if state.replica_nodes[0] in set(state.isr_nodes) - {state.leader_id}]
        due = [key for key in due if states[key].leader_id != NO_LEADER]
        if not due:
            return
        batch = by_topic(due[:PARTITIONS_PER_REQUEST])
        topics = [TopicPartitions(topic=name, partitions=indexes) for name, indexes in batch.items()]
        request = ElectLeadersRequest(
            election_type=ELECTIONS["preferred"], topic_partitions=topics, timeout_ms=ELECTION_TIMEOUT_MS
        )
        response = self._cluster.any().ask(request, ElectLeadersResponse)
        check(response.error_code, "electing leaders")
        codes = [result.error_code for topic in response.replica_election_results for result in topic.partition_result]
        if elected := codes.count(ErrorCode.NONE):
            print(f"Elected the preferred leader of {elected} partition(s).")
        raise Unavailable(f"the preferred replica does not become the leader of {first_few([name_of(key) for key in due])}")


def _moves_that_copy(moves: Moves) -> Moves:
    return {key: move for key, move in moves.items() if move.adding}
