"""`./board groups`: print each consumer group's offsets and lag, like `kafka-consumer-groups --describe`.

The command is that of `tinykraft_cluster.monitor`. This module adds the board's own cluster as its default.
"""

import argparse
import re
from dataclasses import replace
from functools import partial

from tinykraft_cluster.monitor import groups, notices
from tinykraft_cluster.monitor.errors import CannotAsk, MonitorError
from tinykraft_cluster.monitor.polling import Polls
from tinykraft_cluster.monitor.request import Request
from tinykraft_cluster.monitor.selection import GroupFilter

from board_cli.deployment.layout import Layout
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.hints import with_data
from board_cli.running.clients.group_watch import poll_groups
from board_cli.running.clients.groups import BrokerSilent, group_positions


def run(arguments: argparse.Namespace) -> int:
    try:
        if arguments.bootstrap_server is not None:
            return groups.run(arguments, partial(groups.connect, arguments), "board")
        if arguments.watch or arguments.json or arguments.check:
            return groups.run(arguments, partial(_connect_to_board, arguments), "board")
        _print_board_positions(Request.of(arguments), _running_board(arguments))
    except CannotAsk as error:
        raise BrokerSilent(str(error)) from error
    except MonitorError as error:
        raise CliError(str(error)) from error
    return 0


def _running_board(arguments: argparse.Namespace) -> Layout:
    """Return the layout of the board. Raises the monitor's errors, which `--check` turns into exit statuses."""
    if arguments.command_config is not None:
        raise MonitorError("--command-config needs --bootstrap-server HOST:PORT")
    try:
        layout, _ = require_running(arguments.data)
    except CliError as error:
        raise CannotAsk(with_data(str(error))) from error
    return layout


def _without_groups_off(group_filter: GroupFilter, layout: Layout) -> GroupFilter:
    """Leave out the groups of the services that are off, whose lag is no fault, unless the user has chosen the groups."""
    if group_filter.include:
        return group_filter
    return replace(group_filter, ignore=(*group_filter.ignore, *map(re.compile, layout.services_off)))


def _connect_to_board(arguments: argparse.Namespace, group_filter: GroupFilter) -> Polls:
    layout = _running_board(arguments)
    return poll_groups(layout.bootstrap_servers, group_filter=_without_groups_off(group_filter, layout))


def _print_board_positions(request: Request, layout: Layout) -> None:
    """Print the table once the lag in all of the board's topics is known, which takes a moment after a start."""
    group_filter = _without_groups_off(request.group_filter, layout)
    # The board's task queues are share groups. They would crowd the table, so a share group is shown when it is asked for.
    positions = group_positions(layout.bootstrap_servers, with_seconds=True, with_share_groups=bool(group_filter.include))
    chosen = [position for position in positions if group_filter.accepts(position.group)]
    if request.group_id is not None and not chosen:
        raise MonitorError(notices.unknown_group(request.group_id, {position.group for position in positions}))
    groups.print_positions(chosen, are_groups_left_out=bool(positions))
