"""The command `groups` of `tinykraft-monitor` and of `./board`: offsets and statuses as a table, as JSON, live, or as a check."""

import argparse
import asyncio
import json
import os
import shutil
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import aclosing, contextmanager

from tinykraft_cluster.command_options import CannotConnect, Unreachable, checked_target
from tinykraft_cluster.monitor import check, notices, tables, text
from tinykraft_cluster.monitor.errors import CannotAsk, ExitStatus, MonitorError
from tinykraft_cluster.monitor.json_output import poll_json
from tinykraft_cluster.monitor.polling import Polls, poll_groups
from tinykraft_cluster.monitor.polls import Poll
from tinykraft_cluster.monitor.request import Request
from tinykraft_cluster.monitor.selection import GroupFilter
from tinykraft_cluster.progress import Cause, Progress, Status
from tinykraft_cluster.samples import WINDOW_MS
from tinykraft_cluster.values import Position

_UNDECIDED_SECONDS_MAX = 32  # `--json` polls this long at most, while a status awaits evidence.
_INCOMPLETE_POLLS_MAX = 5
_OTHER_COLUMNS_WIDTH, _NAME_WIDTH_MIN = 64, 16  # How `--watch` divides a window between the groups' names and the rest.

# Returns the polls of a cluster's groups. It raises CannotAsk if the cluster does not respond, and MonitorError for bad options.
OpenPolls = Callable[[GroupFilter], Polls]


def run(arguments: argparse.Namespace, open_polls: OpenPolls, program: str) -> int:
    """Print what the options ask for, and return the exit status. `program` is the name with which messages begin.

    Raises MonitorError, except with `--check`, where every error has an exit status that differs from that of trouble.
    """
    if arguments.check:
        return _check(arguments, open_polls, program)
    request = Request.of(arguments)
    with _until_reader_leaves():
        asyncio.run(_show(open_polls(request.group_filter), request, program))
    return 0


def connect(arguments: argparse.Namespace, group_filter: GroupFilter) -> Polls:
    """Return the polls of the cluster that `--bootstrap-server` names. Raises CannotAsk, or MonitorError for bad options."""
    try:
        target = checked_target(arguments.bootstrap_server, arguments.command_config)
    except Unreachable as error:
        raise CannotAsk(str(error)) from error
    except CannotConnect as error:
        raise MonitorError(str(error)) from error
    return poll_groups(target.bootstrap_servers, target.security, group_filter)


def print_positions(positions: Sequence[Position], *, are_groups_left_out: bool) -> None:
    """Print the table of offsets, or why it has no rows."""
    reason = notices.ALL_LEFT_OUT if are_groups_left_out else notices.NO_GROUPS
    with _until_reader_leaves():
        text.print_lines(tables.positions_table(positions) if positions else [reason])


def _check(arguments: argparse.Namespace, open_polls: OpenPolls, program: str) -> ExitStatus:
    try:
        request = Request.of(arguments)
        result = check.judge(asyncio.run(_watch_silently(open_polls(request.group_filter), request)), request)
    except CannotAsk as error:
        result = check.Result(ExitStatus.CANNOT_ASK, str(error), Poll([], is_complete=False, error=str(error)))
    except MonitorError as error:
        sys.stderr.write(f"{program}: {error}\n")
        return ExitStatus.USAGE
    text.warn(program, [warning for warning in request.warnings(result.poll) if warning not in result.summary])
    with _until_reader_leaves():
        text.print_lines(_json_lines(result.as_json()) if request.as_json else result.as_lines())
    return result.status


async def _watch_silently(polls: Polls, request: Request) -> Poll:
    assert request.check_seconds is not None
    if sys.stderr.isatty():  # A job of cron should write nothing there, because that sends a mail.
        sys.stderr.write(f"watching for {request.check_seconds} s\n")
    async with aclosing(polls):
        return await check.last_poll(polls, request.check_seconds)


async def _show(all_polls: Polls, request: Request, program: str) -> None:
    async with aclosing(all_polls), aclosing(_with_named_group(all_polls, request.group_id)) as polls:
        if request.watches:
            await _watch(polls, request, program)
            return
        poll = await (_decided_poll(polls) if request.as_json else _complete_poll(polls))
    positions = [position for watched in poll.groups for position in watched.group.positions]
    if not positions and not poll.is_complete:  # An empty table would say that there is no group, which is not known.
        raise CannotAsk("; ".join(notices.failed_queries(poll)))
    text.warn(program, request.warnings(poll))
    if request.as_json:
        text.print_lines(_json_lines(poll_json(poll)))
    else:
        print_positions(positions, are_groups_left_out=not poll.groups and bool(poll.filtered_out))


async def _with_named_group(polls: Polls, group_id: str | None) -> Polls:
    """Yield the polls. Raises MonitorError if a group is named, and does not exist at the first complete poll."""
    is_checked = group_id is None
    async for poll in polls:
        if group_id is not None and poll.is_complete and not is_checked:
            if not poll.groups:
                raise MonitorError(notices.unknown_group(group_id, poll.group_ids))
            is_checked = True
        yield poll


async def _complete_poll(polls: Polls) -> Poll:
    """Return the first poll in which every coordinator has responded, or the last of a few. Raises CannotAsk."""
    for _ in range(_INCOMPLETE_POLLS_MAX):
        poll = await anext(polls)
        if poll.error:
            raise CannotAsk(poll.error)
        if poll.is_complete:
            break
    return poll


async def _decided_poll(polls: Polls) -> Poll:
    """Return a poll with rates, which need two. Only a whole window tells whether a lagging group is stuck. Raises CannotAsk."""
    poll = await anext(polls)
    began_at, seconds = time.monotonic(), 0.0
    while seconds < _UNDECIDED_SECONDS_MAX:
        poll = await anext(polls)
        seconds = time.monotonic() - began_at
        if poll.error:
            raise CannotAsk(poll.error)
        is_lagging = any(watched.progress.lag and watched.progress.status != Status.NO_MEMBERS for watched in poll.groups)
        has_window = seconds * 1000 >= WINDOW_MS
        is_settled = poll.is_complete and not is_lagging
        if (has_window or is_settled) and not any(_awaits_evidence(watched.progress) for watched in poll.groups):
            break
    return poll


def _awaits_evidence(progress: Progress) -> bool:
    return progress.status == Status.UNKNOWN and progress.cause in (Cause.AWAITING_COMMIT, Cause.MEASURING)


async def _watch(polls: Polls, request: Request, program: str) -> None:
    """Redraw the groups in place on a terminal. Elsewhere, print one table or one line of JSON after another."""
    screen = text.Screen() if sys.stdout.isatty() and os.environ.get("TERM") != "dumb" else None
    earlier_warnings: list[str] = []
    async for poll in polls:
        if request.as_json:
            warnings = request.warnings(poll)
            text.warn(program, [warning for warning in warnings if warning not in earlier_warnings])
            earlier_warnings = warnings
            text.print_lines([json.dumps(poll_json(poll))])
        elif screen is None:
            text.print_lines([*_watched_lines(poll, request, name_width=None), ""])
        else:
            name_width = max(shutil.get_terminal_size().columns - _OTHER_COLUMNS_WIDTH, _NAME_WIDTH_MIN)
            screen.draw(_watched_lines(poll, request, name_width))


def _watched_lines(poll: Poll, request: Request, name_width: int | None) -> list[str]:
    # The warnings come first, because a window may have no room for what follows a long table.
    lines = [f"{time.strftime('%H:%M:%S')}  Ctrl-C ends it", *request.warnings(poll)]
    lines += [*tables.status_table(poll.groups, name_width), *tables.explanations(poll.groups)]
    if request.group_id is not None and poll.groups:
        lines += ["", *tables.partitions_table(poll.groups[0].group.positions)]
    return lines


def _json_lines(document: dict[str, object]) -> list[str]:
    return json.dumps(document, indent=2).splitlines()


@contextmanager
def _until_reader_leaves() -> Iterator[None]:
    """End the block quietly when the reader of a pipe has gone, as `head` does."""
    try:
        yield
    except BrokenPipeError:
        # Otherwise Python fails once more when it flushes the output at its exit; see "Note on SIGPIPE" in its manual.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
