"""Turns a poll into Prometheus metrics, for the monitor and for a board. deploy/monitoring/group-alerts.yml reads them.

A group has at most six series, of which one names its worst partition. The status and the cause are labels of one series alone,
so that the others continue when they change. Every series of a group has the label `cluster_id`, by which alert rules merge the
replicas that watch one cluster, and keep different clusters apart.
"""

import zlib

from prometheus_client.metrics_core import GaugeMetricFamily, Metric

from tinykraft_cluster.monitor.polls import Poll, WatchedGroup, worst_first
from tinykraft_cluster.progress import Progress
from tinykraft_cluster.wording import CAUSE_LABELS, STATUS_LABELS

GROUPS_MAX = 1000
# Kafka allows a group's id 32,767 bytes. A label of that size in each series would make a page of over 100 MB.
_LABEL_CHARACTERS_MAX = 255
_GROUP_LABELS = ("cluster_id", "group")
_STATUS_LABELS = ("status", "cause", "description")


def group_metrics(poll: Poll, groups_max: int = GROUPS_MAX) -> list[Metric]:
    """Return the metrics of a poll. Of more than `groups_max` groups, those with the worst status are kept.

    A poll with an `error` gives no series of any group, so that an old status never passes for the present one.
    """
    groups = [] if poll.error else worst_first(poll.groups)
    kept, omitted = groups[:groups_max], groups[groups_max:]
    is_complete = poll.is_complete and not poll.error
    denied = [denial for denial in poll.denied if denial.resource == "group"]
    return [
        GaugeMetricFamily("tinykraft_cluster_up", "Whether a broker responded to the latest poll.", int(not poll.error)),
        GaugeMetricFamily("tinykraft_groups_complete", "Whether every coordinator listed its groups.", int(is_complete)),
        GaugeMetricFamily("tinykraft_groups_omitted", "Groups that have no series, because there are too many.", len(omitted)),
        GaugeMetricFamily("tinykraft_groups_denied", "Groups that have no series, because the ACLs forbid it.", len(denied)),
        *_metrics_of_groups(kept, poll.cluster_id),
    ]


def _metrics_of_groups(groups: list[WatchedGroup], cluster_id: str) -> list[Metric]:
    status = _gauge("tinykraft_group_status_info", "Always 1. The labels have the status and its cause.", *_STATUS_LABELS)
    in_trouble = _gauge("tinykraft_group_in_trouble", "Whether the group needs somebody's attention.")
    trouble = _gauge("tinykraft_group_trouble_info", "1 for the worst partition of a group in trouble.", "topic", "partition")
    abandoned = _gauge("tinykraft_group_abandoned", "Whether the group has no members, and no consumer was seen lately.")
    lag = _gauge("tinykraft_group_lag_records", "Records that the group has yet to commit. It is absent while unknown.")
    lag_seconds = _gauge("tinykraft_group_lag_seconds", "The age of the oldest of those records. It is absent while unknown.")
    for watched in groups:
        progress = watched.progress
        labels = [cluster_id, _label_of(watched.group.group_id)]
        status.add_metric([*labels, progress.status, progress.cause or "", _in_words(progress)], 1)
        in_trouble.add_metric(labels, int(progress.is_in_trouble))
        if worst := progress.trouble_at:
            trouble.add_metric([*labels, worst.topic, str(worst.partition)], 1)
        if watched.group.member_count is not None:  # The alert rules take a single 0 as a sign of life for a day.
            abandoned.add_metric(labels, int(progress.is_abandoned))
        if progress.lag is not None:
            lag.add_metric(labels, progress.lag)
        if watched.lag_seconds is not None:
            lag_seconds.add_metric(labels, watched.lag_seconds)
    return [status, in_trouble, trouble, abandoned, lag, lag_seconds]


def _in_words(progress: Progress) -> str:
    """Return words for an alert, such as `Stuck: crash loop`. They have no figures, each of which would start a new series."""
    status = STATUS_LABELS[progress.status]
    return f"{status}: {CAUSE_LABELS[progress.cause]}" if progress.cause else status


def _gauge(name: str, description: str, *more_labels: str) -> GaugeMetricFamily:
    return GaugeMetricFamily(name, description, labels=(*_GROUP_LABELS, *more_labels))


def _label_of(group_id: str) -> str:
    """Return the id. A very long one is cut, and ends with a checksum that tells it from others with the same beginning."""
    if len(group_id) <= _LABEL_CHARACTERS_MAX:
        return group_id
    ending = f"…{zlib.crc32(group_id.encode()):08x}"
    return group_id[: _LABEL_CHARACTERS_MAX - len(ending)] + ending
