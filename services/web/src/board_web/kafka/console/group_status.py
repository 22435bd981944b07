"""What the console's pages, its JSON and its metrics share: which groups they show, and the status of each."""

from dataclasses import replace

from django.conf import settings
from tinykraft_cluster.changes import GroupStateChanged, MemberJoined, MemberLeft
from tinykraft_cluster.monitor.polls import Poll, WatchedGroup
from tinykraft_cluster.progress import assess
from tinykraft_cluster.values import Group

from board_web.kafka.console.offsets.series import recent_samples
from board_web.kafka.console.snapshots import Snapshot


def selected(snapshot: Snapshot) -> Snapshot:
    """Return the snapshot without the groups that the operator's patterns leave out.

    The sampler stores all groups, because the health check, the lessons and the dead letters need the board's own.
    """
    accepts = settings.CONSOLE_GROUPS.accepts
    groups = {name: group for name, group in snapshot.cluster.groups.items() if accepts(name)}
    share_groups = {name: group for name, group in snapshot.cluster.share_groups.items() if accepts(name)}
    changes = tuple(
        entry
        for entry in snapshot.recent_changes
        if not isinstance(entry.change, GroupStateChanged | MemberJoined | MemberLeft) or accepts(entry.change.group)
    )
    return replace(snapshot, cluster=replace(snapshot.cluster, groups=groups, share_groups=share_groups), recent_changes=changes)


def poll_of(snapshot: Snapshot) -> Poll:
    """Return the selected groups with their progress, in the form from which the monitor makes its JSON and metrics."""
    cluster, accepts = snapshot.cluster, settings.CONSOLE_GROUPS.accepts
    groups = dict(sorted({**cluster.share_groups, **cluster.groups}.items()))
    samples = recent_samples(snapshot)
    return Poll(
        [WatchedGroup(group, assess(group, samples)) for name, group in groups.items() if accepts(name)],
        is_complete=cluster.groups_complete,
        error=_error_of(snapshot),
        denied=settings.CONSOLE_GROUPS.relevant(cluster.denied),
        failures=cluster.failures,
        cluster_id=cluster.cluster_id,
        filtered_out=tuple(name for name in groups if not accepts(name)),
    )


def _error_of(snapshot: Snapshot) -> str:
    if snapshot.is_current:
        return ""
    if snapshot.cluster.alive:
        return "the latest snapshot of the cluster is out of date"
    return " ".join(snapshot.cluster.failures) or "no broker responds"


def in_topic(group: Group, topic: str) -> Group:
    """Return the group as if it read only this topic, so that `assess` judges that part."""
    positions = tuple(position for position in group.positions if position.topic == topic)
    return replace(group, positions=positions, missing_topics=(), blind_spot=None)
