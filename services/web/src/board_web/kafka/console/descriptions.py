"""Describes the Kafka cluster in translated sentences for the console (its web pages): recent changes, and current health."""

from collections import Counter
from dataclasses import dataclass
from datetime import UTC, datetime

from django.utils import timezone
from django.utils.translation import gettext as _
from django.utils.translation import ngettext
from tinykraft_cluster import changes
from tinykraft_cluster.changes import BrokerStopped, IsrChanged, LeaderChanged, PartitionCreated, PartitionDeleted
from tinykraft_cluster.values import Cluster

from board_web.kafka.console.certainty import count_unconfirmed, lacks_controller
from board_web.kafka.console.history import caught_up_voters
from board_web.kafka.console.snapshots import Snapshot, TimedChange

LINES_MAX = 8
# A change within this time of the last line that has a clock time is shown relative to that line, as in "+1.5 s".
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
    """The cluster's key figures. `alive` counts live brokers, and `following` the quorum voters that are caught up.

    `unconfirmed` counts the partitions that may or may not be in sync.
    """

    alive: int
    brokers: int
    controller: int | None
    following: int
    voters: int
    under_replicated: int
    unconfirmed: int = 0


def clock(at_ms: int, *, tenths: bool = False) -> str:
    """Format a time as 12:03:04 KST, or 12:03:04.2 KST. It names the zone, because the reader's may differ."""
    time = _local(at_ms)
    return f"{time:%H:%M:%S}" + (f".{time.microsecond // 100_000}" if tenths else "") + f" {time:%Z}"


def iso(at_ms: int) -> str:
    """Format a time for HTML's `datetime` attribute, which allows at most milliseconds."""
    return _local(at_ms).isoformat(timespec="milliseconds")


def _local(at_ms: int) -> datetime:
    return timezone.localtime(datetime.fromtimestamp(at_ms / 1000, UTC))


def lines(snapshot: Snapshot) -> list[Line]:
    """Describe the last LINES_MAX changes, oldest first. The first line always has an absolute time."""
    all_lines, count_at = [], Counter[int]()
    base_ms = 0  # The time of the last line that has a clock time.
    first_index = len(snapshot.recent_changes) - LINES_MAX
    for index, entry in enumerate(snapshot.recent_changes):
        if index == first_index or entry.at_ms - base_ms > TOGETHER_MS:
            base_ms = entry.at_ms
        seconds = (entry.at_ms - base_ms) / 1000
        time = f"+{seconds:.1f} s" if seconds else clock(entry.at_ms, tenths=True)
        count_at[entry.at_ms] += 1  # Numbers the changes of one millisecond, so that their keys differ.
        all_lines.append(Line(f"{entry.at_ms}-{count_at[entry.at_ms]}", time, sentence(entry), iso(entry.at_ms)))
    return all_lines[-LINES_MAX:]


def elections(snapshot: Snapshot) -> list[Line]:
    """Describe the recent controller elections, newest first."""
    entries = [entry for entry in reversed(snapshot.recent_changes) if isinstance(entry.change, changes.ControllerChanged)]
    return [Line(str(entry.at_ms), clock(entry.at_ms, tenths=True), sentence(entry), iso(entry.at_ms)) for entry in entries]


def sentence(timed_change: TimedChange) -> str:
    """Describe a change in one sentence, without its time."""
    change = timed_change.change
    facts = {"count": timed_change.count, **vars(change)}
    match change:
        case changes.BrokerStopped(hangs=True):
            text = _("Broker %(node_id)s is not responding")
        case changes.BrokerStopped():
            text = _("Broker %(node_id)s is down")
        case changes.BrokerStarted():
            text = _("Broker %(node_id)s is up")
        case changes.ControllerChanged():
            text = _("Controller %(before)s → %(after)s, epoch %(epoch_before)s → %(epoch_after)s")
        case changes.LeaderChanged():
            return _leader(change, timed_change.count)
        case changes.IsrChanged() | changes.PartitionCreated() | changes.PartitionDeleted():
            return f"{_partition_change(change)} ({_partitions(timed_change.count)})"
        case changes.MemberJoined():
            text = _("%(group)s: consumers joined: %(count)s")
        case changes.MemberLeft():
            text = _("%(group)s: consumers left: %(count)s")
        case changes.GroupStateChanged():  # Snapshots record only a group's creation and deletion.
            text = _("new group: %(group)s") if change.before is None else _("deleted group: %(group)s")
    return text % facts


def _partition_change(change: IsrChanged | PartitionCreated | PartitionDeleted) -> str:
    match change:
        case PartitionCreated():
            return _("created: %(topic)s") % vars(change)
        case PartitionDeleted():
            return _("deleted: %(topic)s") % vars(change)
    moves = (_("left the ISR: %(ids)s"), change.left), (_("joined the ISR: %(ids)s"), change.joined)
    return ", ".join(text % {"ids": ", ".join(map(str, node_ids))} for text, node_ids in moves if node_ids)


def _leader(change: LeaderChanged, count: int) -> str:
    ids = {name: "–" if node_id is None else node_id for name, node_id in (("before", change.before), ("after", change.after))}
    if count > 1:
        return _("leader %(before)s → %(after)s") % ids + f" ({_partitions(count)})"
    epochs = {"epoch_before": change.epoch_before, "epoch_after": change.epoch_after}
    partition = f"{change.topic}-{change.partition}"
    text = _("%(partition)s leader %(before)s → %(after)s, epoch %(epoch_before)s → %(epoch_after)s")
    return text % (ids | epochs | {"partition": partition})


def _partitions(count: int) -> str:
    return ngettext("%(count)s partition", "%(count)s partitions", count) % {"count": count}


def summary(cluster: Cluster, *, is_current: bool = True) -> Summary:
    voters = caught_up_voters(cluster.quorum, cluster) if cluster.quorum is not None else ()
    return Summary(
        alive=len(cluster.alive),
        brokers=len(cluster.brokers),
        controller=cluster.controller,
        following=len(voters),
        voters=len(cluster.quorum.voters) if cluster.quorum is not None else 0,
        under_replicated=sum(not partition.in_sync for partition in cluster.partitions.values()),
        unconfirmed=count_unconfirmed(cluster, cluster.partitions.values(), is_current=is_current),
    )


def trouble(snapshot: Snapshot) -> str:
    """Describe the cluster's most serious problem. Return an empty string if it is healthy."""
    cluster = snapshot.cluster
    if not snapshot.seen_ms:  # The time of the last response from a broker, or 0.
        return _("No broker has responded yet.")
    if not cluster.alive:
        return _("No broker is responding. This is the cluster as of %(time)s.") % {"time": clock(snapshot.seen_ms)}
    if not snapshot.is_current:
        return _("This view is out of date. It shows the cluster at %(time)s.") % {"time": clock(snapshot.seen_ms)}
    down = [broker for broker in cluster.brokers.values() if not broker.alive]
    if down:
        outages = [sentence(TimedChange(snapshot.at_ms, BrokerStopped(broker.node_id, broker.hangs))) + "." for broker in down]
        return " ".join([*outages, *_leaderless(cluster), *_failover(snapshot, down[-1].node_id), *_no_controller(cluster)])
    return " ".join([*_leaderless(cluster), *_no_controller(cluster)]) or _catching_up(cluster)


def _no_controller(cluster: Cluster) -> list[str]:
    return [_("No controller is responding, so the ISRs may be out of date.")] if lacks_controller(cluster) else []


def _catching_up(cluster: Cluster) -> str:
    if moving := sum(partition.is_moving for partition in cluster.partitions.values()):
        text = ngettext("%(count)s partition is being reassigned.", "%(count)s partitions are being reassigned.", moving)
        return text % {"count": moving}
    if count := sum(not partition.in_sync for partition in cluster.partitions.values()):
        return ngettext("%(count)s partition is catching up.", "%(count)s partitions are catching up.", count) % {"count": count}
    if count_unconfirmed(cluster, cluster.partitions.values(), is_current=True):
        return _("Some leaders have not reported on their partitions.")
    return ""


def _leaderless(cluster: Cluster) -> list[str]:
    count = sum(partition.leader is None for partition in cluster.partitions.values())
    text = ngettext("%(count)s partition has no leader.", "%(count)s partitions have no leader.", count)
    return [text % {"count": count}] if count else []


def _failover(snapshot: Snapshot, node_id: int) -> list[str]:
    """Describe how quickly other brokers took over a stopped broker's partitions, if the snapshots recorded that.

    The time counts from the snapshot that showed the stop. That can be seconds after the stop itself, as when a broker hangs.
    """
    stop_times = [entry.at_ms for entry in snapshot.recent_changes if entry.change == BrokerStopped(node_id)]
    moves = [
        entry
        for entry in snapshot.recent_changes
        if stop_times
        and entry.at_ms >= stop_times[-1]
        and isinstance(entry.change, LeaderChanged)
        # A partition may be without a leader for a moment, so a change from None counts as a takeover too.
        and entry.change.before in (node_id, None)
        and entry.change.after is not None
    ]
    if not moves:
        return []
    count = sum(move.count for move in moves)
    seconds = max(0.1, (moves[-1].at_ms - stop_times[-1]) / 1000)  # Never show "0.0 s".
    text = ngettext(
        "%(count)s partition had a new leader within %(seconds)s s after the console noticed this.",
        "%(count)s partitions had a new leader within %(seconds)s s after the console noticed this.",
        count,
    )
    return [text % {"count": count, "seconds": f"{seconds:.1f}"}]
