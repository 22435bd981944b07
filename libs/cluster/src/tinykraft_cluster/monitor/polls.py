"""The values that every output of the monitor is made from: the groups of one poll, each with its progress."""

from collections.abc import Iterable
from dataclasses import dataclass

from tinykraft_cluster.progress import Progress
from tinykraft_cluster.values import Denial, Group
from tinykraft_cluster.verdicts import Cause


@dataclass(frozen=True)
class WatchedGroup:
    """A group with its progress. `lags` has its total lag at each recent poll, with None where that was unknown."""

    group: Group
    progress: Progress
    lags: tuple[int | None, ...] = ()

    @property
    def lag_seconds(self) -> float | None:
        """The age of the oldest record that waits for the group. It is 0 without a lag, and None if no age is known."""
        if self.progress.lag == 0:
            return 0.0
        positions = [verdict.position for verdict in self.progress.partitions if verdict.cause != Cause.UNSUBSCRIBED]
        return max((row.seconds_behind for row in positions if row.lag and row.seconds_behind is not None), default=None)


@dataclass(frozen=True)
class Poll:
    """The result of one poll.

    - `groups`: the groups that the filter accepts, sorted by id.
    - `is_complete`: False if groups may be missing, because a coordinator did not respond.
    - `error`: why no broker responded, or an empty string.
    - `denied`, `failures`, `cluster_id`: those of the snapshot, without the denials of groups that the filter does not accept.
    - `filtered_out`: the ids of the groups that the filter does not accept.
    """

    groups: list[WatchedGroup]
    is_complete: bool
    error: str = ""
    denied: tuple[Denial, ...] = ()
    failures: tuple[str, ...] = ()
    cluster_id: str = ""
    filtered_out: tuple[str, ...] = ()

    @property
    def group_ids(self) -> list[str]:
        """The ids of all groups that the cluster has listed, including those that the filter does not accept."""
        return [*(watched.group.group_id for watched in self.groups), *self.filtered_out]


def worst_first(groups: Iterable[WatchedGroup]) -> list[WatchedGroup]:
    """Return the groups in trouble, beginning with the worst, and then the others. Equals are sorted by id."""
    return sorted(groups, key=lambda watched: (-watched.progress.rank, watched.group.group_id))
