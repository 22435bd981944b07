"""Says what a poll lacks, and why: failed queries, missing permissions, and patterns that match no group."""

from collections.abc import Iterable

from tinykraft_cluster.monitor.polls import Poll
from tinykraft_cluster.monitor.selection import GroupFilter, unmatched

NO_GROUPS = "no group has a partition yet; a new one waits group.initial.rebalance.delay.ms for more members"
ALL_LEFT_OUT = "--include and --ignore leave out every group"
_DENIALS_SHOWN = 5
_GROUPS_SHOWN = 20


def warnings_of(poll: Poll, group_filter: GroupFilter) -> list[str]:
    """Return every notice about this poll."""
    return [*failed_queries(poll), *missing_permissions(poll), *unmatched_patterns(poll, group_filter)]


def failed_queries(poll: Poll) -> list[str]:
    if poll.error:
        return [poll.error]
    if poll.is_complete:
        return list(poll.failures)
    if poll.failures:
        return ["groups may be missing, because a query has failed", *poll.failures]
    return ["a coordinator does not answer, so groups may be missing"]


def missing_permissions(poll: Poll) -> list[str]:
    names = [f"{denial.operation} on {denial.resource} {denial.name}".strip() for denial in poll.denied]
    return [f"this user lacks {_some_of(names, _DENIALS_SHOWN)}"] if names else []


def unmatched_patterns(poll: Poll, group_filter: GroupFilter) -> list[str]:
    if not poll.is_complete:  # A group that matches may be among the missing ones.
        return []
    patterns = unmatched((*group_filter.include, *group_filter.ignore), poll.group_ids)
    return [unmatched_pattern(text) for text in patterns]


def unmatched_pattern(text: str) -> str:
    return f"the pattern '{text}' matches the whole name of no group"


def unknown_group(group_id: str, known_ids: Iterable[str]) -> str:
    """Say that a group does not exist, and name some that do."""
    known = sorted(known_ids)
    hint = f"choose one of {_some_of(known, _GROUPS_SHOWN)}" if known else NO_GROUPS
    return f"there is no consumer group {group_id!r}; {hint}"


def _some_of(names: list[str], count_max: int) -> str:
    more = f", and {len(names) - count_max} more" if len(names) > count_max else ""
    return ", ".join(names[:count_max]) + more
