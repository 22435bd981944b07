"""Validates the plans of `rebalance` and `decommission` without I/O, so that the commands fail before they change anything.

A `Move` reassigns a partition from the brokers `sources` to `target`, and completes when its `awaited` replicas are in sync.
A move that cannot complete is redirected to a new target, and cancelled only as a last resort (`stuck_moves`). Cancelling drops
the new replicas at once, though they may be the only ones in sync; redirecting drops replicas only once the target is in sync.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence

from tinykraft.cli.balancing.layout import Layout
from tinykraft.cli.balancing.move_progress import FULL_BELOW_BYTES, first_few, in_units
from tinykraft.cli.balancing.planner import Assignment, Broker, Partition
from tinykraft.cli.client.cluster import NO_LEADER
from tinykraft.cli.client.configs import MIN_ISR
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.client.reassignments import Move, Moves, PartitionStates, by_topic, joined, name_of
from tinykraft.cli.failures import Failure, Unavailable
from tinykraft.cli.risks import assignment_of, topic_config
from tinykraft.config.entries import ConfigSource
from tinykraft.controller import risks

UNCLEAN_ELECTION = "unclean.leader.election.enable"
Planner = Callable[[Sequence[Broker], Sequence[Partition]], Assignment]


def redirections(layout: Layout, leaving: int | None) -> Moves:
    """Return new targets for the moves that wait for a leaving or unregistered broker. Raises Failure if too few remain."""
    staying = {broker.id: broker for broker in layout.brokers if broker.id != leaving}
    load = Counter(broker for partition in layout.partitions for broker in partition.replicas)
    redirected = {}
    for key, move in sorted(layout.moves.items()):
        if staying.keys() >= set(move.awaited):
            continue
        # The controller may wait for the whole new target, so a broker that is down stays in it only if there is no other.
        candidates = [
            broker for broker in staying.values() if broker.id in move.replicas or not (broker.fenced or broker.cordoned)
        ]
        chosen: list[Broker] = []
        while candidates and len(chosen) < len(move.target):
            racks = {broker.rack for broker in chosen} - {None}
            ranks = [  # The lowest wins: running, then in the old target, in an unused rack, already a replica, least loaded.
                (
                    broker.fenced,
                    broker.id not in move.target,
                    broker.rack in racks,
                    broker.id not in move.replicas,
                    load[broker.id],
                )
                for broker in candidates
            ]
            chosen.append(candidates.pop(ranks.index(min(ranks))))
        # A move that was to add replicas may add fewer, but no partition ends with fewer than it began with.
        if len(chosen) < (needed := min(len(move.target), len(move.sources))):
            raise Failure(
                f"{name_of(key)} needs {needed} replica(s), but only {len(chosen)} broker(s) can hold one. Add a broker"
            )
        ids = [broker.id for broker in chosen]
        target = [broker for broker in dict.fromkeys([*move.replicas, *ids]) if broker in ids]  # Keeps the replica order.
        load.update(set(target) - set(move.target))
        removing = [broker for broker in move.replicas if broker not in target]
        redirected[key] = Move([*target, *removing], [broker for broker in target if broker not in move.sources], removing)
    return redirected


def stuck_moves(states: PartitionStates, listed: Moves, redirected: Moves) -> list[TopicPartition]:
    """Return the redirected moves that only a cancellation can end. Raises Failure unless an original replica leads each.

    If a new target adds no further broker, Apache Kafka goes on waiting for all replicas that the former one was adding.
    """
    stuck = [key for key, move in redirected.items() if key in listed and not set(listed[key].adding) <= set(move.target)]
    if unsafe := [name_of(key) for key in stuck if key not in states or states[key].leader_id not in listed[key].sources]:
        raise Failure(
            f"the move of {first_few(unsafe)} can only be cancelled, which could drop its only complete copy. "
            "Start the brokers that it comes from, or add a broker"
        )
    return stuck


def plan_within_space(layout: Layout, planner: Planner) -> Assignment:
    """Plan so that no broker gets more bytes than its disk has free. Raises Failure if the other brokers do not suffice."""
    too_small: dict[int, str] = {}  # Brokers that lack space, with the message. The next plan gives them no new replicas.
    while True:
        brokers = [broker._replace(cordoned=True) if broker.id in too_small else broker for broker in layout.brokers]
        try:
            targets = planner(brokers, layout.partitions)
        except Failure as error:
            if not too_small:
                raise
            raise Failure(f"{first_few(too_small.values())}. Free some space, or add a broker") from error
        incoming: Counter[int] = Counter()
        for partition in layout.partitions:
            incoming.update(dict.fromkeys(set(targets.get(partition.key, ())) - set(partition.replicas), partition.size))
        # The replicas that leave a broker make no room, because they are deleted only some time after their move.
        room = {broker: free - FULL_BELOW_BYTES for broker, free in layout.free.items()}
        excess = {broker: size - room[broker] for broker, size in incoming.items() if size > room.get(broker, size)}
        if not excess:
            return targets
        broker = max(sorted(excess), key=excess.__getitem__)
        too_small[broker] = (
            f"broker {broker} would get {in_units(incoming[broker])}, and has {in_units(layout.free[broker])} free"
        )


def moves_to(layout: Layout, targets: Assignment) -> Moves:
    """The moves of a plan. Raises Failure if one could not end, because it would wait for a broker that is down."""
    before = {partition.key: partition.replicas for partition in layout.partitions}
    moves = {key: Move.between(before[key], target) for key, target in targets.items()}
    check_leaders(layout.states, moves)
    fenced = {broker.id for broker in layout.brokers if broker.fenced}
    if blocked := [key for key, move in moves.items() if fenced.intersection(move.awaited)]:
        down = sorted({broker for key in blocked for broker in fenced.intersection(moves[key].awaited)})
        names = first_few([name_of(key) for key in blocked])
        raise Failure(f"{names} would wait for broker {joined(down)}, which is down. Start or decommission it first")
    return moves


def check_leaders(states: PartitionStates, moves: Moves) -> None:
    """Raises Unavailable if a partition has no leader. A new, empty replica could otherwise win an unclean election."""
    if offline := [name_of(key) for key in moves if states[key].leader_id == NO_LEADER]:
        raise Unavailable(f"there is no leader to copy from for {first_few(offline)}. Start their brokers, or delete the topics")


def warnings(layout: Layout, moves: Moves, settings: Mapping[tuple[str, str], str]) -> list[str]:
    """Return warnings about the risks of the moves. `settings` has `MIN_ISR` and `UNCLEAN_ELECTION` by topic and name."""
    racks = {broker.id: broker.rack for broker in layout.brokers if not broker.fenced}
    found: list[risks.Risk] = []
    for topic, indexes in by_topic(moves).items():
        own = {name: settings[topic, name] for name in (MIN_ISR, UNCLEAN_ELECTION) if (topic, name) in settings}
        config = topic_config({ConfigSource.TOPIC: own})
        old = {index: assignment_of(layout.moves.get((topic, index)), moves[topic, index].sources) for index in indexes}
        new = {index: old[index].towards(moves[topic, index].target) for index in indexes}
        found += risks.of_topic(topic, risks.Topic(config, old), risks.Topic(config, new), racks)
        # Apache Kafka caps the minimum ISR at the replica count, which a move raises. Always warn: the broker may be Kafka's.
        if any(moves[topic, index].adding and len(moves[topic, index].sources) < config.min_insync_replicas for index in indexes):
            text = (
                f"on Apache Kafka, partitions with fewer replicas than {MIN_ISR} refuse acks=all and stall consumers while copied"
            )
            found.append(risks.Risk(topic, text))
    return risks.lines(found)
