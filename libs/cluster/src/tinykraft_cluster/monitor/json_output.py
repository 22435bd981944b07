"""The JSON of `groups --json`, of the monitor's `/groups`, and of a board's `/v1/console/groups`.

Programs read these fields, so a release may add one, but never removes or renames any.
"""

from tinykraft_cluster.monitor.polls import Poll, WatchedGroup
from tinykraft_cluster.progress import Progress
from tinykraft_cluster.values import Group, Position
from tinykraft_cluster.wording import plain_text


def poll_json(poll: Poll) -> dict[str, object]:
    """Return the document for all groups of a poll. `failures` has a sentence for each query that failed."""
    return {
        "items": [group_json(watched) for watched in poll.groups],
        "is_current": not poll.error,
        "is_complete": poll.is_complete,
        "failures": [poll.error] if poll.error else list(poll.failures),
    }


def group_json(watched: WatchedGroup) -> dict[str, object]:
    """Return a group's offsets and progress, as values that `json.dumps` accepts."""
    group = watched.group
    return {
        "group_id": group.group_id,
        "state": group.state,
        "member_count": group.member_count,
        "lag": watched.progress.lag,
        "lag_seconds": watched.lag_seconds,
        "partitions": [_position_json(position) for position in group.positions],
        "progress": _progress_json(group, watched.progress),
    }


def _progress_json(group: Group, progress: Progress) -> dict[str, object]:
    return {
        "status": progress.status,
        "summary": plain_text(group, progress),
        "is_in_trouble": progress.is_in_trouble,
        "is_undecided": progress.is_undecided,
        "is_abandoned": progress.is_abandoned,
        "produced_per_second": progress.produced_per_second,
        "consumed_per_second": progress.consumed_per_second,
        "seconds_left": progress.seconds_left,
        "stuck_at": progress.stuck_at and _position_json(progress.stuck_at),
        "cause": progress.cause,
        "cause_at": progress.cause_at and _position_json(progress.cause_at),
        "commit_seconds": progress.commit_seconds,
        "waited_seconds": progress.waited_seconds,
        "stuck_in_seconds": progress.stuck_in_seconds,
        "deleted_unread": progress.deleted_unread,
        "restarts": progress.restarts,
        "rebalancing_seconds": progress.rebalancing_seconds,
        "delay_seconds": progress.delay_seconds,
        "rewinds": progress.rewinds,
        "replayed": progress.replayed,
        "lost": progress.lost,
        "missing_topics": progress.missing_topics,
        "partitions": [
            {"topic": row.position.topic, "partition": row.position.partition, "status": row.status, "cause": row.cause}
            for row in progress.partitions
        ],
    }


def _position_json(position: Position) -> dict[str, object]:
    return {
        "topic": position.topic,
        "partition": position.partition,
        "committed_offset": position.committed,
        "log_end_offset": position.log_end,
        "lag": position.lag,
        "lag_seconds": position.seconds_behind,
        "member": position.member,
    }
