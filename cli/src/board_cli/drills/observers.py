"""Observers for `Picture.follow`: each turns a snapshot of the cluster into the periods of a drill's timeline.

An observer returns nothing about what a snapshot does not show, so a slow broker or coordinator never looks like a failure.
"""

from collections.abc import Iterable, Iterator

from board_lessons.events import Event, Kind, Lane, Role
from board_lessons.text import Text
from tinykraft_cluster.values import Cluster

from board_cli.drills import labels
from board_cli.drills.labels import filled
from board_cli.drills.picture import Observer, Picture
from board_cli.services import TOPICS


def broker_lane(broker_id: object) -> Lane:
    return Lane(Role.BROKER, str(broker_id))


def state(lane: Lane, kind: Kind, label: Text | None) -> list[Event]:
    """Return the events that put a lane into one of the three working states, and end the other two."""
    return [Event(lane, other, label if other == kind else None) for other in (Kind.LEADING, Kind.WORKING, Kind.WAITING)]


def assigned(lane: Lane, partitions: Iterable[tuple[str, int]]) -> list[Event]:
    """Return the events that show a consumer with its partitions."""
    names = "\n".join(f"{topic}-{index}" for topic, index in sorted(partitions))
    return state(lane, Kind.WORKING, labels.plain(names)) if names else state(lane, Kind.WAITING, labels.NO_PARTITION)


def offline(snapshot: Cluster) -> Iterator[Event]:
    """Show the brokers that are fenced or refuse connections. A timeout proves nothing on a busy machine."""
    for node, broker in sorted(snapshot.brokers.items()):
        if broker.fenced or not broker.hangs:
            yield Event(broker_lane(node), Kind.OFFLINE, None if broker.alive else labels.OFFLINE)


def roles(topic: str, index: int) -> Observer:
    """Show the leader of a partition, its followers, and the replicas that are out of its ISR."""
    epoch = -1

    def observe(snapshot: Cluster) -> Iterator[Event]:
        nonlocal epoch
        partition = snapshot.partitions.get((topic, index))
        if partition is None or partition.leader_epoch < epoch:  # A broker that was paused has stale metadata.
            return
        epoch = partition.leader_epoch
        for node in sorted({*partition.replicas, *snapshot.unfenced}):
            if node == partition.leader:
                yield from state(broker_lane(node), Kind.LEADING, labels.LEADER)
            elif node in partition.isr:
                yield from state(broker_lane(node), Kind.WORKING, labels.FOLLOWER)
            else:
                label = labels.OUT_OF_ISR if node in partition.replicas else labels.NO_REPLICA
                yield from state(broker_lane(node), Kind.WAITING, label)

    return observe


def controllers() -> Observer:
    """Show the active controller, and the other voters."""
    epoch = -1

    def observe(snapshot: Cluster) -> Iterator[Event]:
        nonlocal epoch
        if snapshot.quorum is None or snapshot.quorum.epoch < epoch:
            return
        epoch = snapshot.quorum.epoch
        for node in sorted(voter.node_id for voter in snapshot.quorum.voters):
            if node == snapshot.quorum.leader:
                yield from state(broker_lane(node), Kind.LEADING, filled(labels.ACTIVE, epoch=epoch))
            else:
                yield from state(broker_lane(node), Kind.WORKING, labels.STANDBY)

    return observe


def coordinator(group: str) -> Observer:
    def observe(snapshot: Cluster) -> Iterator[Event]:
        if group in snapshot.groups:
            for node in sorted(snapshot.brokers):
                is_it = node == snapshot.groups[group].coordinator
                yield Event(broker_lane(node), Kind.LEADING, filled(labels.COORDINATOR, group=group) if is_it else None)

    return observe


def replicas() -> Observer:
    """Show how many replicas of the board's topics each broker has, and how many of them it leads."""
    known: set[int] = set()

    def observe(snapshot: Cluster) -> Iterator[Event]:
        partitions = [partition for partition in snapshot.partitions.values() if partition.topic in TOPICS]
        if not partitions:
            return
        known.update(snapshot.unfenced)
        for node in sorted(known):
            count = sum(node in partition.replicas for partition in partitions)
            leaders = sum(node == partition.leader for partition in partitions)
            if count:
                yield from state(broker_lane(node), Kind.WORKING, filled(labels.REPLICAS, replicas=count, leaders=leaders))
            else:
                yield from state(broker_lane(node), Kind.WAITING, labels.NO_REPLICA if node in snapshot.unfenced else None)

    return observe


def owners(picture: Picture, group: str, topic: str) -> Observer:
    """Show the partitions of the topic that a service's consumer has."""
    lane = Lane(Role.GROUP, group)
    dead: set[str] = set()  # A killed member keeps its partitions until its session expires, but nobody reads them.

    def observe(snapshot: Cluster) -> Iterator[Event]:
        if group not in snapshot.groups:
            return
        members = snapshot.groups[group].members
        if picture.is_in(lane, Kind.DOWN):
            dead.update(member.member_id for member in members)
            yield from state(lane, Kind.WORKING, None)
        else:
            places = [place for member in members if member.member_id not in dead for place in member.assignment]
            yield from assigned(lane, (place for place in places if place[0] == topic))

    return observe
