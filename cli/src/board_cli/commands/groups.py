"""`./board groups`: print each consumer group's offsets and lag, like `kafka-consumer-groups --describe`.

`--watch` follows them, with each group's status and rates. `--json` has the field names of `/v1/console/groups`.
"""

import argparse
import asyncio
import json
import math
import sys
import time
from collections.abc import AsyncGenerator, Iterable, Sequence
from contextlib import aclosing
from dataclasses import replace

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.table import Table
from rich.text import Text
from tinykraft_cluster.command_options import CannotConnect, checked_target
from tinykraft_cluster.progress import Cause, Progress, Status
from tinykraft_cluster.samples import WINDOW_MS
from tinykraft_cluster.values import Position
from tinykraft_wire.client.security import ClientSecurity

from board_cli.clients.group_watch import INTERVAL_SECONDS, Poll, WatchedGroup, poll_groups
from board_cli.clients.groups import BrokerSilent, group_positions
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.terminal import Terminal, plain_table

COLUMNS = ("GROUP", "TOPIC", "PARTITION", "COMMITTED-OFFSET", "LOG-END-OFFSET", "LAG", "SECONDS", "MEMBER", "HOST")
NO_GROUPS = "no group has a partition yet; a new one waits group.initial.rebalance.delay.ms for more members"
BARS = "▁▂▃▄▅▆▇█"
_UNDECIDED_POLLS_MAX = 32  # `--json` polls this often at most, while a status awaits evidence.
_INCOMPLETE_POLLS_MAX = 5
_DENIALS_SHOWN = 5
_CAUSES: dict[Cause | None, str] = {
    Cause.BLOCKED: "a record has waited much longer than the group's commits take",
    Cause.UNASSIGNED: "records wait in a partition that no member reads",
    Cause.OPEN_TRANSACTION: "an open transaction holds back the next records",
    Cause.NO_COMMIT: "an assigned partition has records, but no committed offset",
    Cause.RECORDS_DELETED: "records were deleted before the group read them",
    Cause.OFFSET_PAST_END: "the committed offset is past the end of the log",
    Cause.TOPIC_MISSING: "a topic does not exist, or this user may not describe it",
    Cause.COMMITS_STOPPED: "a consumer that commits without joining has stopped committing",
    Cause.OFFSETS_MOVED: "the offsets have moved without members",
    Cause.COMPACTED: "the topic is compacted, so fewer records may wait than the lag says",
    Cause.BUSY_MEMBER: "the member is reading the backlog of another partition",
    Cause.AWAITING_COMMIT: "records wait, and the next commit is not overdue yet",
    Cause.MEASURING: "more commits are needed to see a trend",
    Cause.NO_PARTITIONS: "it has neither an assignment nor an offset",
    Cause.NO_RESPONSE: "a leader or the coordinator does not answer",
}


def run(arguments: argparse.Namespace) -> int:
    # A program that was written for an earlier release passes only `data`.
    options = vars(arguments)
    group_id, watches, as_json = options.get("group"), options.get("watch"), options.get("json")
    servers, security = _cluster(arguments)
    polls = _polls(servers, security, group_id)
    if watches and as_json:
        asyncio.run(_print_json_lines(polls))
    elif watches:
        asyncio.run(_watch(polls, with_partitions=group_id is not None))
    elif as_json:
        asyncio.run(_print_json(polls))
    elif security is None:
        # The board's task queues are share groups. They would crowd the table, so a share group is shown when it is named.
        _print_positions(group_positions(servers, with_seconds=True, with_share_groups=group_id is not None), group_id)
    else:
        _print_positions(asyncio.run(_visible_positions(polls)), group_id=None)  # The polls have only the wanted group.
    return 0


def _cluster(arguments: argparse.Namespace) -> tuple[str, ClientSecurity | None]:
    """Return the bootstrap servers and the settings for TLS and SASL, which are None for the board's own cluster."""
    servers, command_config = vars(arguments).get("bootstrap_server"), vars(arguments).get("command_config")
    if servers is None:
        if command_config is not None:
            raise CliError("--command-config needs --bootstrap-server HOST:PORT")
        layout, _ = require_running(arguments.data)
        return layout.bootstrap_servers, None
    try:
        target = checked_target(servers, command_config)
    except CannotConnect as error:
        raise CliError(str(error)) from error
    return target.bootstrap_servers, target.security


async def _visible_positions(polls: AsyncGenerator[Poll, None]) -> list[Position]:
    """Return the positions that can be read, and warn of what is missing."""
    for _ in range(_INCOMPLETE_POLLS_MAX):
        poll = await anext(polls)
        if poll.error:
            raise BrokerSilent(poll.error)
        if poll.is_complete:
            break
    sys.stderr.writelines(f"board: warning: {warning}\n" for warning in _warnings(poll))
    return [position for watched in poll.groups for position in watched.group.positions]


def _warnings(poll: Poll) -> list[str]:
    warnings = []
    if not poll.is_complete:
        warnings.append(poll.error or "a coordinator does not answer, so groups may be missing")
    if poll.denied:
        names = [f"{denial.operation} on {denial.resource} {denial.name}".strip() for denial in poll.denied]
        more = f", and {len(names) - _DENIALS_SHOWN} more" if len(names) > _DENIALS_SHOWN else ""
        warnings.append(f"this user lacks {', '.join(names[:_DENIALS_SHOWN])}{more}")
    return warnings


def _print_positions(positions: list[Position], group_id: str | None) -> None:
    if group_id is not None:
        _require_group(group_id, {position.group for position in positions})
        positions = [position for position in positions if position.group == group_id]
    table = plain_table(*COLUMNS)
    for row in positions:
        seconds = None if row.seconds_behind is None else round(row.seconds_behind, 1)
        _add_row(table, row.group, row.topic, row.partition, row.committed, row.log_end, row.lag, seconds, row.member, row.host)
    terminal = Terminal()
    if positions:
        terminal.show(table)
    else:
        terminal.say(NO_GROUPS)


def _require_group(group_id: str, known_ids: set[str]) -> None:
    if group_id not in known_ids:
        hint = f"choose one of {', '.join(sorted(known_ids))}" if known_ids else NO_GROUPS
        raise CliError(f"there is no consumer group {group_id!r}; {hint}")


async def _polls(bootstrap_servers: str, security: ClientSecurity | None, group_id: str | None) -> AsyncGenerator[Poll, None]:
    """Yield the polls of one group, or of all. Raises CliError if that group does not exist at the first complete poll."""
    is_checked = False
    async with aclosing(poll_groups(bootstrap_servers, security)) as polls:
        async for poll in polls:
            if group_id is not None and poll.is_complete and not is_checked:
                _require_group(group_id, {watched.group.group_id for watched in poll.groups})
                is_checked = True
            yield replace(poll, groups=[watched for watched in poll.groups if group_id in (None, watched.group.group_id)])


async def _watch(polls: AsyncGenerator[Poll, None], *, with_partitions: bool) -> None:
    """Redraw the groups in place on a terminal. Elsewhere, print one table after another."""
    console = Console(highlight=False)  # Unlike `Terminal`, it fits the window, and exits when the reader of a pipe has gone.
    if not console.is_interactive:
        console.width = Terminal().width
    with Live(console=console, auto_refresh=False) as live:
        async for poll in polls:
            screen = _screen(poll, with_partitions=with_partitions)
            if console.is_interactive:
                live.update(screen, refresh=True)
            else:
                console.print(screen, "")


def _screen(poll: Poll, *, with_partitions: bool) -> RenderableType:
    table = plain_table("GROUP", "STATUS", "MEMBERS", "IN/S", "OUT/S", "LAG", "RECENT LAG")
    notes = []
    for watched in sorted(poll.groups, key=lambda watched: not watched.progress.is_in_trouble):
        group, progress = watched.group, watched.progress
        rates = [None if rate is None else f"{rate:.1f}" for rate in (progress.produced_per_second, progress.consumed_per_second)]
        status = progress.status.replace("_", " ")
        _add_row(table, group.group_id, status, group.member_count, *rates, progress.lag, sparkline(watched.lags))
        if progress.seconds_left is not None:
            notes.append(f"{group.group_id} will have caught up in about {math.ceil(progress.seconds_left)} s")
        if stuck := progress.stuck_at:
            notes.append(f"{group.group_id} is stuck at {stuck.topic}-{stuck.partition}, offset {stuck.next_offset}")
        if progress.cause in _CAUSES:
            place = f" ({progress.cause_at.topic}-{progress.cause_at.partition})" if progress.cause_at else ""
            notes.append(f"group {group.group_id}: {_CAUSES[progress.cause]}{place}")
    notes += _warnings(poll)
    parts: list[RenderableType] = [Text(f"{time.strftime('%H:%M:%S')}  Ctrl-C ends it"), table, *map(Text, notes)]
    if with_partitions and poll.groups:
        parts += ["", _partitions_table(poll.groups[0].group.positions)]
    return Group(*parts)


def _partitions_table(positions: Iterable[Position]) -> Table:
    table = plain_table("TOPIC", "PARTITION", "COMMITTED-OFFSET", "LOG-END-OFFSET", "LAG", "MEMBER")
    for row in positions:
        member = row.member and f"…{row.member[-8:]}"  # The end of its id tells members apart, and fits into 80 columns.
        _add_row(table, row.topic, row.partition, row.committed, row.log_end, row.lag, member)
    return table


def _add_row(table: Table, *values: object) -> None:
    # As a plain string, a group's name such as "[red]" would be read as markup.
    table.add_row(*(Text("-" if value is None else str(value)) for value in values))


def sparkline(lags: Sequence[int | None]) -> str:
    """Draw the lags as bars, scaled to the highest. Only a lag of zero gets the lowest bar, and an unknown one is a dot."""
    peak = max((lag for lag in lags if lag), default=1)
    return "".join("·" if lag is None else BARS[math.ceil(lag / peak * (len(BARS) - 1))] for lag in lags)


async def _print_json_lines(polls: AsyncGenerator[Poll, None]) -> None:
    console = Console()
    async for poll in polls:
        console.out(json.dumps(_as_json(poll)), highlight=False)


async def _print_json(polls: AsyncGenerator[Poll, None]) -> None:
    """Print one document. Rates need two polls, and only a whole window tells whether a lagging group is stuck."""
    poll = await anext(polls)
    for count in range(1, _UNDECIDED_POLLS_MAX + 1):
        poll = await anext(polls)
        if poll.error:
            raise BrokerSilent(poll.error)
        is_lagging = any(watched.progress.lag and watched.progress.status != Status.NO_MEMBERS for watched in poll.groups)
        has_window = count * INTERVAL_SECONDS * 1000 >= WINDOW_MS
        is_settled = poll.is_complete and not is_lagging
        if (has_window or is_settled) and not any(_awaits_evidence(watched.progress) for watched in poll.groups):
            break
    sys.stderr.writelines(f"board: warning: {warning}\n" for warning in _warnings(poll))
    Console().out(json.dumps(_as_json(poll), indent=2), highlight=False)


def _awaits_evidence(progress: Progress) -> bool:
    return progress.status == Status.UNKNOWN and progress.cause in (Cause.AWAITING_COMMIT, Cause.MEASURING)


def _as_json(poll: Poll) -> dict[str, object]:
    return {"items": [*map(_group_json, poll.groups)], "is_current": not poll.error, "is_complete": poll.is_complete}


def _group_json(watched: WatchedGroup) -> dict[str, object]:
    group, progress = watched.group, watched.progress
    return {
        "group_id": group.group_id,
        "state": group.state,
        "member_count": group.member_count,
        "lag": progress.lag,
        "partitions": [*map(_position_json, group.positions)],
        "progress": {
            "status": progress.status,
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
            "missing_topics": progress.missing_topics,
            "partitions": [
                {"topic": row.position.topic, "partition": row.position.partition, "status": row.status, "cause": row.cause}
                for row in progress.partitions
            ],
        },
    }


def _position_json(position: Position) -> dict[str, object]:
    return {
        "topic": position.topic,
        "partition": position.partition,
        "committed_offset": position.committed,
        "log_end_offset": position.log_end,
        "lag": position.lag,
    }
