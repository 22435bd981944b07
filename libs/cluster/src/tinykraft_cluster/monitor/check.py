"""`groups --check`: watches the groups for a given time, and turns their last statuses into an exit status.

Only the last poll is judged. Its statuses already rest on all earlier ones, and trouble that has passed needs nobody.
"""

import time
from collections.abc import Sequence
from dataclasses import dataclass, replace

from tinykraft_cluster.monitor import notices, tables
from tinykraft_cluster.monitor.errors import ExitStatus
from tinykraft_cluster.monitor.json_output import poll_json
from tinykraft_cluster.monitor.polling import Polls
from tinykraft_cluster.monitor.polls import Poll, WatchedGroup, worst_first
from tinykraft_cluster.monitor.request import Request
from tinykraft_cluster.monitor.selection import unmatched
from tinykraft_cluster.values import Denial


@dataclass(frozen=True)
class Result:
    """The outcome of a check. `summary` says in one line why it has this status."""

    status: ExitStatus
    summary: str
    poll: Poll

    def as_lines(self) -> list[str]:
        """Return an explanation for each group that is not known to be healthy, and the summary."""
        unhealthy = [watched for watched in self.poll.groups if watched.progress.is_in_trouble or watched.progress.is_undecided]
        label = self.status.name.lower().replace("_", " ")
        return [*map(tables.explanation, worst_first(unhealthy)), f"{label}: {self.summary}"]

    def as_json(self) -> dict[str, object]:
        check = {"result": self.status.name.lower(), "exit_status": self.status.value, "summary": self.summary}
        return {"check": check, **poll_json(self.poll)}


async def last_poll(polls: Polls, seconds: float) -> Poll:
    """Return the first poll that ends at least this long after the first one."""
    poll = await anext(polls)
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        poll = await anext(polls)
    return poll


def judge(poll: Poll, request: Request) -> Result:
    """Return the outcome. Known trouble outranks what could not be asked, and that outranks what is undecided."""
    in_trouble = [watched for watched in poll.groups if watched.progress.is_in_trouble]
    undecided = [watched for watched in poll.groups if watched.progress.is_undecided]
    after = f"after {request.check_seconds} s"
    # If the one named group has been found, it does not matter that others may be missing.
    has_every_group = poll.is_complete or (request.group_id is not None and bool(poll.groups))
    if in_trouble:
        return Result(ExitStatus.TROUBLE, f"{after}, {_count(in_trouble, poll)} in trouble", poll)
    if not has_every_group:
        return Result(ExitStatus.CANNOT_ASK, "; ".join(notices.failed_queries(poll)), poll)
    if denied := _denied_groups(poll, request):
        return Result(ExitStatus.CANNOT_ASK, "; ".join(notices.missing_permissions(replace(poll, denied=denied))), poll)
    if absence := _absence(poll, request):
        return Result(ExitStatus.UNDECIDED, absence, poll)
    if undecided:
        advice = "try a larger --seconds, or --ignore a group whose offsets cannot tell"
        return Result(ExitStatus.UNDECIDED, f"{after}, {_count(undecided, poll)} undecided; {advice}", poll)
    return Result(ExitStatus.HEALTHY, f"{after}, {_count(poll.groups, poll)} healthy", poll)


def _denied_groups(poll: Poll, request: Request) -> tuple[Denial, ...]:
    """Return the denials of the wanted groups that the cluster lists, but does not describe to this user."""
    return tuple(denial for denial in poll.denied if denial.resource == "group" and request.group_filter.accepts(denial.name))


def _absence(poll: Poll, request: Request) -> str:
    """Say which of the wanted groups do not exist, or return an empty string. A misspelt name must not pass as healthy."""
    if request.group_id is not None:
        return "" if poll.groups else notices.unknown_group(request.group_id, poll.group_ids)
    if patterns := unmatched(request.patterns.include, poll.group_ids):
        return "; ".join(map(notices.unmatched_pattern, patterns))
    if poll.groups:
        return ""
    return notices.ALL_LEFT_OUT if poll.filtered_out else "the cluster has no group that this user may describe"


def _count(groups: Sequence[WatchedGroup], poll: Poll) -> str:
    """Return words such as `1 of 20 groups is`."""
    noun = "group" if len(poll.groups) == 1 else "groups"
    return f"{len(groups)} of {len(poll.groups)} {noun} {'is' if len(groups) == 1 else 'are'}"
