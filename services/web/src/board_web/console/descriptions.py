"""Describes the Kafka cluster in translated sentences for the console: its recent changes, and its current health."""

from collections import Counter
from dataclasses import dataclass
from datetime import UTC, datetime

from django.utils import timezone
from django.utils.translation import gettext as _
from django.utils.translation import ngettext
from tinykraft_cluster import changes
from tinykraft_cluster.changes import BrokerStopped, IsrChanged, LeaderChanged, PartitionCreated, PartitionDeleted
from tinykraft_cluster.values import Cluster

from board_web.console.history import following
from board_web.console.snapshots import Snapshot, TimedChange

LINES_MAX = 8
# A change within this time of the first in its group is shown with a relative time, such as "+1.5 s".
TOGETHER_MS = 10_000


@dataclass(frozen=True)
class Line:
    """A described change. `key` identifies it across renderings; `time` is for display, and `at` is in ISO 8601."""

    key: str
    time: str
    text: str
    at: str


@dataclass(frozen=True)
class Summary:
    """The cluster's key figures. `alive` counts live brokers, and `following` the quorum voters that are caught up."""

    alive: int
    brokers: int
    controller: int | None
    following: int
    voters: int
    short: int


def clock(at_ms: int, *, tenths: bool = False) -> str:
    """Format a time as 12:03:04 KST, or 12:03:04.2 KST. It names the zone, because the reader's may differ."""
    time = _local(at_ms)
    return f"{time:%H:%M:%S}" + (f".{time.microsecond // 100_000}" if tenths else "") + f" {time:%Z}"


def iso(at_ms: int) -> str:
    """Format a time for HTML's `datetime` attribute, which allows at most milliseconds."""
    return _local(at_ms).isoformat(timespec="milliseconds")


def _local(at_ms: int) -> datetime:
    return timezone.localtime(datetime.fromtimestamp(at_ms / 1000, UTC))


def lines(look: Snapshot) -> list[Line]:
    """Describe the last LINES_MAX changes, oldest first. The first line always has an absolute time."""
    told, first_ms, places = [], 0, Counter[int]()
    first_shown = len(look.happenings) - LINES_MAX
    for place, one in enumerate(look.happenings):
        if place == first_shown or one.at_ms - first_ms > TOGETHER_MS:
            first_ms = one.at_ms
        after = (one.at_ms - first_ms) / 1000
        time = f"+{after:.1f} s" if after else clock(one.at_ms, tenths=True)
        places[one.at_ms] += 1
        told.append(Line(f"{one.at_ms}-{places[one.at_ms]}", time, sentence(one), iso(one.at_ms)))
    return told[-LINES_MAX:]


def elections(look: Snapshot) -> list[Line]:
    """Describe the recent controller elections, newest first."""
    found = [one for one in reversed(look.happenings) if isinstance(one.change, changes.ControllerChanged)]
    return [Line(str(one.at_ms), clock(one.at_ms, tenths=True), sentence(one), iso(one.at_ms)) for one in found]


def sentence(one: TimedChange) -> str:
    """Describe a change in one sentence, without its time."""
    change = one.change
    facts = {"count": one.count, **vars(change)}
    match change:
        case changes.BrokerStopped(hangs=True):
            text = _("Broker %(node_id)s does not answer")
        case changes.BrokerStopped():
            text = _("Broker %(node_id)s is down")
        case changes.BrokerStarted():
            text = _("Broker %(node_id)s is up")
        case changes.ControllerChanged():
            text = _("Controller %(before)s → %(after)s, epoch %(epoch_before)s → %(epoch_after)s")
        case changes.LeaderChanged():
            return _leader(change, one.count)
        case changes.IsrChanged() | changes.PartitionCreated() | changes.PartitionDeleted():
            return f"{_of_partitions(change)} ({_partitions(one.count)})"
        case changes.MemberJoined():
            text = _("%(group)s: consumers joined: %(count)s")
        case changes.MemberLeft():
            text = _("%(group)s: consumers left: %(count)s")
        case changes.GroupStateChanged():
            text = _("new group: %(group)s") if change.before is None else _("deleted group: %(group)s")
    return text % facts


def _of_partitions(change: IsrChanged | PartitionCreated | PartitionDeleted) -> str:
    match change:
        case PartitionCreated():
            return _("new: %(topic)s") % vars(change)
        case PartitionDeleted():
            return _("deleted: %(topic)s") % vars(change)
    moves = (_("left the ISR: %(ids)s"), change.left), (_("joined the ISR: %(ids)s"), change.joined)
    return ", ".join(text % {"ids": ", ".join(map(str, node_ids))} for text, node_ids in moves if node_ids)


def _leader(change: LeaderChanged, count: int) -> str:
    moved = {name: "–" if one is None else one for name, one in (("before", change.before), ("after", change.after))}
    if count > 1:
        return _("leader %(before)s → %(after)s") % moved + f" ({_partitions(count)})"
    epochs = {"epoch_before": change.epoch_before, "epoch_after": change.epoch_after}
    partition = f"{change.topic}·{change.partition}"
    text = _("%(partition)s leader %(before)s → %(after)s, epoch %(epoch_before)s → %(epoch_after)s")
    return text % (moved | epochs | {"partition": partition})


def _partitions(count: int) -> str:
    return ngettext("%(count)s partition", "%(count)s partitions", count) % {"count": count}


def summary(cluster: Cluster) -> Summary:
    voters = following(cluster.quorum, cluster) if cluster.quorum is not None else ()
    return Summary(
        len(cluster.alive),
        len(cluster.brokers),
        cluster.controller,
        len(voters),
        len(cluster.quorum.voters) if cluster.quorum is not None else 0,
        sum(not one.in_sync for one in cluster.partitions.values()),
    )


def trouble(look: Snapshot) -> str:
    """Describe the cluster's most serious problem. Return an empty string if it is healthy."""
    cluster = look.cluster
    if not look.seen_ms:
        return _("No broker has answered yet.")
    if not cluster.alive:
        return _("No broker answers. This is how the cluster looked at %(time)s.") % {"time": clock(look.seen_ms)}
    down = [broker for broker in cluster.brokers.values() if not broker.alive]
    if down:
        found = [sentence(TimedChange(look.at_ms, BrokerStopped(broker.node_id, broker.hangs))) + "." for broker in down]
        return " ".join([*found, *_leaderless(cluster), *_moved(look, down[-1].node_id)])
    if leaderless := _leaderless(cluster):
        return leaderless[0]
    return _catching_up(cluster)


def _catching_up(cluster: Cluster) -> str:
    if moving := sum(one.is_moving for one in cluster.partitions.values()):
        text = ngettext("%(count)s partition is being reassigned.", "%(count)s partitions are being reassigned.", moving)
        return text % {"count": moving}
    short = sum(not one.in_sync for one in cluster.partitions.values())
    if short:
        return ngettext("%(count)s partition is catching up.", "%(count)s partitions are catching up.", short) % {"count": short}
    return ""


def _leaderless(cluster: Cluster) -> list[str]:
    count = sum(one.leader is None for one in cluster.partitions.values())
    text = ngettext("%(count)s partition has no leader.", "%(count)s partitions have no leader.", count)
    return [text % {"count": count}] if count else []


def _moved(snapshot: Snapshot, node_id: int) -> list[str]:
    """Describe how quickly other brokers took over a stopped broker's partitions, if the snapshots recorded that."""
    stops = [one.at_ms for one in snapshot.happenings if one.change == BrokerStopped(node_id)]
    moves = [
        one
        for one in snapshot.happenings
        if stops
        and one.at_ms >= stops[-1]
        and isinstance(one.change, LeaderChanged)
        # Some partitions have no leader for a moment.
        and one.change.before in (node_id, None)
        and one.change.after is not None
    ]
    if not moves:
        return []
    count, seconds = sum(one.count for one in moves), max(0.1, (moves[-1].at_ms - stops[-1]) / 1000)
    text = ngettext(
        "%(count)s partition had a new leader within %(seconds)s s.",
        "%(count)s partitions had a new leader within %(seconds)s s.",
        count,
    )
    return [text % {"count": count, "seconds": f"{seconds:.1f}"}]
