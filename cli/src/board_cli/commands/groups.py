"""`./board groups`: print each consumer group's offsets and lag, like `kafka-consumer-groups --describe`.

`--watch` follows them, with each group's status and rates. `--json` has the field names of `/v1/console/groups`.
"""

import argparse
import asyncio
import json
import math
import time
from collections.abc import AsyncGenerator, Iterable, Sequence
from contextlib import aclosing
from dataclasses import replace

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.table import Table
from rich.text import Text
from tinykraft_cluster.progress import Status
from tinykraft_cluster.samples import WINDOW_MS
from tinykraft_cluster.values import Position

from board_cli.clients.group_watch import INTERVAL_SECONDS, Poll, WatchedGroup, poll_groups
from board_cli.clients.groups import BrokerSilent, group_positions
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.terminal import Terminal, plain_table

COLUMNS = ("GROUP", "TOPIC", "PARTITION", "COMMITTED-OFFSET", "LOG-END-OFFSET", "LAG", "SECONDS", "MEMBER", "HOST")
NO_GROUPS = "no group has a partition yet; a new one waits group.initial.rebalance.delay.ms for more members"
BARS = "▁▂▃▄▅▆▇█"


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    # A program that was written for an earlier release passes only `data`.
    options = vars(arguments)
    group_id, watches, as_json = options.get("group"), options.get("watch"), options.get("json")
    if watches and as_json:
        asyncio.run(_print_json_lines(_polls(layout.bootstrap_servers, group_id)))
    elif watches:
        asyncio.run(_watch(_polls(layout.bootstrap_servers, group_id), with_partitions=group_id is not None))
    elif as_json:
        asyncio.run(_print_json(_polls(layout.bootstrap_servers, group_id)))
    else:
        _print_positions(layout.bootstrap_servers, group_id)
    return 0


def _print_positions(bootstrap_servers: str, group_id: str | None) -> None:
    positions = group_positions(bootstrap_servers, with_seconds=True)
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


async def _polls(bootstrap_servers: str, group_id: str | None) -> AsyncGenerator[Poll, None]:
    """Yield the polls of one group, or of all. Raises CliError if that group does not exist at the first complete poll."""
    is_checked = False
    async with aclosing(poll_groups(bootstrap_servers)) as polls:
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
    for watched in poll.groups:
        group, progress = watched.group, watched.progress
        rates = [None if rate is None else f"{rate:.1f}" for rate in (progress.produced_per_second, progress.consumed_per_second)]
        status = progress.status.replace("_", " ")
        _add_row(table, group.group_id, status, group.member_count, *rates, progress.lag, sparkline(watched.lags))
        if progress.seconds_left is not None:
            notes.append(f"{group.group_id} will have caught up in about {math.ceil(progress.seconds_left)} s")
        if stuck := progress.stuck_at:
            notes.append(f"{group.group_id} is stuck at {stuck.topic}-{stuck.partition}, offset {stuck.committed}")
    if not poll.is_complete:
        notes.append(poll.error or "a coordinator does not answer, so groups may be missing")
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
    for _ in range(math.ceil(WINDOW_MS / 1000 / INTERVAL_SECONDS)):
        poll = await anext(polls)
        if poll.error:
            raise BrokerSilent(poll.error)
        is_lagging = any(watched.progress.lag and watched.progress.status != Status.NO_MEMBERS for watched in poll.groups)
        if poll.is_complete and not is_lagging:
            break
    Console().out(json.dumps(_as_json(poll), indent=2), highlight=False)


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
