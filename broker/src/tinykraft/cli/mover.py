"""Carries out the plans of `rebalance` and `decommission`, through the public protocol alone.

It stores nothing. The controller has the moves in progress and the topics have the throttle, so a command that was killed at any
point continues when it is run again, from any machine: it waits for those moves, plans what is left, and cleans up.
"""

import argparse
import contextlib
import sys
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse, TopicPartitions

from tinykraft.cli import throttles
from tinykraft.cli.cluster import NO_LEADER, Cluster
from tinykraft.cli.failures import Failure, Unavailable, check
from tinykraft.cli.layout import Layout, print_plan, read_layout
from tinykraft.cli.leader_election import ELECTIONS, TIMEOUT_MS
from tinykraft.cli.move_progress import Progress, first_few, in_units
from tinykraft.cli.offsets import TopicPartition
from tinykraft.cli.options import EndedBySignal, Parser, at_least
from tinykraft.cli.planner import Assignment
from tinykraft.cli.reassignments import (
    PARTITIONS_PER_REQUEST,
    Move,
    Moves,
    by_topic,
    list_moves,
    name_of,
    partition_states,
    reassign,
)
from tinykraft.cli.retrying import through_failover
from tinykraft.cli.topics_describe import MIN_ISR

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
        self._has_throttled = False
        # Later requests outlast the restart of a broker, but a wrong address should fail soon.
        try:
            cluster.node_ids()
        except Unavailable:
            cluster.node_ids()  # This asks the next bootstrap server.

    def layout(self) -> Layout:
        return through_failover(lambda: read_layout(self._cluster, self._topics))

    def resume(self, leaving: int | None = None) -> Layout:
        """Wait for the moves in progress, and return the layout after them. Moves to a broker that leaves are cancelled."""
        layout = self.layout()
        if not layout.moves:
            return layout
        print(f"{len(layout.moves)} reassignment(s) are in progress. The plan starts from their result.", flush=True)
        if self._options.dry_run:
            return layout
        if self._options.throttle is None:
            print("They keep any throttle that they were started with; --throttle changes it.", flush=True)
        staying = {one.id for one in layout.brokers} - {leaving}
        futile = {key: move for key, move in layout.moves.items() if not staying.issuperset(move.awaited)}
        undone = {key: Move.between(move.replicas, move.sources) for key, move in futile.items()}
        with self._cleaning_up():
            self._throttle(layout.moves)
            if futile:
                print(f"Cancelling {len(futile)} of them, which wait for a broker that leaves.")
                self._reassign(dict.fromkeys(futile), same_factor=False)
            Progress(self._cluster, layout.moves | undone).wait(self._options.stall_timeout)
        return self.layout()

    def carry_out(self, layout: Layout, targets: Assignment) -> None:
        """Show a plan, start its moves and wait for them."""
        before = {one.key: one.replicas for one in layout.partitions}
        moves = {key: Move.between(before[key], target) for key, target in targets.items()}
        if offline := [name_of(key) for key in moves if layout.states[key].leader_id == NO_LEADER]:
            raise Failure(f"there is no leader to copy from for {first_few(offline)}. Start their brokers, or delete the topics")
        print_plan(layout, moves, each_partition=self._options.dry_run)
        self._warn_of_min_isr(moves)
        if self._options.dry_run:
            return
        keys = list(moves)
        for start in range(0, len(keys), MOVES_AT_ONCE):
            batch = {key: moves[key] for key in keys[start : start + MOVES_AT_ONCE]}
            if len(batch) < len(moves):
                print(f"Partitions {start + 1} to {start + len(batch)} of {len(moves)}:")
            with self._cleaning_up():
                self._throttle(batch)
                same_factor = all(len(move.adding) == len(move.removing) for move in batch.values())
                self._reassign({key: move.target for key, move in batch.items()}, same_factor=same_factor)
                Progress(self._cluster, batch).wait(self._options.stall_timeout)

    def finish(self) -> None:
        """Remove the throttle, also that of an earlier run, and let the preferred replicas lead."""
        if self._options.dry_run:
            print("This was a dry run: nothing was changed.")
            return
        through_failover(self._remove_throttle)
        through_failover(self._elect_leaders)

    @contextlib.contextmanager
    def _cleaning_up(self) -> Iterator[None]:
        """Moves that outlive the command keep their throttle, because they would otherwise run at full speed."""
        again = "Moves that have started go on, with their throttle. Run the command again to finish and to remove the throttle."
        try:
            yield
        except EndedBySignal:
            print(f"Interrupted. {again}", file=sys.stderr)
            raise
        except (Failure, KafkaError):
            clean = False
            with contextlib.suppress(Failure, KafkaError):
                clean = self._remove_throttle()
            if not clean:
                print(again, file=sys.stderr)
            raise

    def _reassign(self, targets: Mapping[TopicPartition, Sequence[int] | None], *, same_factor: bool) -> None:
        """With `same_factor`, the controller refuses a plan that was made from the metadata of a lagging broker."""

        def ask() -> list[str]:
            existing = partition_states(self._cluster, by_topic(targets))
            wanted = {key: target for key, target in targets.items() if key in existing}
            try:
                return reassign(self._cluster.any(), wanted, same_factor=same_factor)
            except KafkaError as error:
                if error.code != ErrorCode.UNSUPPORTED_VERSION:
                    raise
                # Version 0 of the request cannot ask for that check.
                return reassign(self._cluster.any(), wanted)

        if refused := through_failover(ask):
            raise Failure(f"the controller refused {first_few(refused)}")

    def _warn_of_min_isr(self, moves: Moves) -> None:
        """The minimum ISR in force is at most the number of replicas, so it can rise as soon as one is added."""
        values = through_failover(lambda: throttles.topic_values(self._cluster, [MIN_ISR]))
        blocked = [
            key for key, move in moves.items() if move.adding and len(move.sources) < int(values.get((key[0], MIN_ISR), 1))
        ]
        if blocked:
            text = f"partitions with fewer replicas than {MIN_ISR} refuse writes with acks=all while they are copied"
            print(f"Warning: {text}: {first_few(by_topic(blocked))}", file=sys.stderr)

    def _throttle(self, moves: Moves) -> None:
        copying = {key: move for key, move in moves.items() if move.adding}
        if self._options.throttle is None or not copying:
            return
        values = through_failover(lambda: throttles.topic_values(self._cluster))
        permanent = {key for key, value in values.items() if value == throttles.ALL_REPLICAS}
        if not self._has_throttled:
            print(f"Throttle: {in_units(self._options.throttle)}/s for each broker.")
        self._has_throttled = True
        through_failover(lambda: throttles.set_throttle(self._cluster, copying, self._options.throttle, permanent))

    def _remove_throttle(self) -> bool:
        """Returns False if a move still needs it. A topic's `*` is its operator's own setting, and stays."""
        if list_moves(self._cluster.any()):
            return False
        changes: defaultdict[str, dict[str, None]] = defaultdict(dict)
        for (topic, name), value in throttles.topic_values(self._cluster).items():
            if value != throttles.ALL_REPLICAS:
                changes[topic][name] = None
        if changes or self._has_throttled:
            throttles.alter_brokers(self._cluster, self._cluster.node_ids(), dict.fromkeys(throttles.RATES))
            throttles.alter_topics(self._cluster.any(), changes)
            print("Removed the throttle.")
        return True

    def _elect_leaders(self) -> None:
        """Raises Unavailable, so that it is called again, until the metadata shows every preferred replica in sync as leader."""
        states = partition_states(self._cluster, self._topics)
        due = [key for key, one in states.items() if one.replica_nodes[0] in set(one.isr_nodes) - {one.leader_id}]
        due = [key for key in due if states[key].leader_id != NO_LEADER]
        if not due:
            return
        topics = [TopicPartitions(topic=name, partitions=some) for name, some in by_topic(due[:PARTITIONS_PER_REQUEST]).items()]
        request = ElectLeadersRequest(election_type=ELECTIONS["preferred"], topic_partitions=topics, timeout_ms=TIMEOUT_MS)
        response = self._cluster.any().ask(request, ElectLeadersResponse)
        check(response.error_code, "electing leaders")
        codes = [one.error_code for topic in response.replica_election_results for one in topic.partition_result]
        if elected := codes.count(ErrorCode.NONE):
            print(f"Elected the preferred leader of {elected} partition(s).")
        raise Unavailable(f"the preferred replica does not become the leader of {first_few([name_of(key) for key in due])}")
