"""What the console's pages share to list groups and partitions by their status."""

from dataclasses import replace

from tinykraft_cluster.progress import Progress
from tinykraft_cluster.values import Group
from tinykraft_cluster.verdicts import Verdict


def trouble_of(progress: Progress) -> int:
    """Return a number for sorting, which is higher for worse trouble.

    All harmless states have 0. They alternate often, and would keep reordering an open page.
    """
    return progress.severity if progress.is_in_trouble else 0


def trouble_at(verdict: Verdict) -> int:
    """Return the same number for one partition of a group."""
    return trouble_of(Progress(verdict.status, verdict.position.lag, cause=verdict.cause))


def in_topic(group: Group, topic: str) -> Group:
    """Return the group as if it read only this topic, so that `assess` judges that part."""
    positions = tuple(position for position in group.positions if position.topic == topic)
    return replace(group, positions=positions, missing_topics=())
