"""`./board groups`: print each consumer group's offsets and lag, like `kafka-consumer-groups --describe`.

The command is that of `tinykraft_cluster.monitor`. This module adds the board's own cluster as its default.
"""

import argparse
from functools import partial

from tinykraft_cluster.monitor import groups, notices
from tinykraft_cluster.monitor.errors import CannotAsk, MonitorError
from tinykraft_cluster.monitor.polling import Polls
from tinykraft_cluster.monitor.request import Request
from tinykraft_cluster.monitor.selection import GroupFilter

from board_cli.clients.group_watch import poll_groups
from board_cli.clients.groups import BrokerSilent, group_positions
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.hints import with_data


def run(arguments: argparse.Namespace) -> int:
    try:
        if arguments.bootstrap_server is not None:
            return groups.run(arguments, partial(groups.connect, arguments), "board")
        if arguments.watch or arguments.json or arguments.check:
            return groups.run(arguments, partial(_connect_to_board, arguments), "board")
        _print_board_positions(Request.of(arguments), _board_servers(arguments))
    except CannotAsk as error:
        raise BrokerSilent(str(error)) from error
    except MonitorError as error:
        raise CliError(str(error)) from error
    return 0


def _board_servers(arguments: argparse.Namespace) -> str:
    """Return the addresses of the board's brokers. Raises the monitor's errors, which `--check` turns into exit statuses."""
    if arguments.command_config is not None:
        raise MonitorError("--command-config needs --bootstrap-server HOST:PORT")
    try:
        layout, _ = require_running(arguments.data)
    except CliError as error:
        raise CannotAsk(with_data(str(error))) from error
    return layout.bootstrap_servers


def _connect_to_board(arguments: argparse.Namespace, group_filter: GroupFilter) -> Polls:
    return poll_groups(_board_servers(arguments), group_filter=group_filter)


def _print_board_positions(request: Request, servers: str) -> None:
    """Print the table once the lag in all of the board's topics is known, which takes a moment after a start."""
    group_filter = request.group_filter
    # The board's task queues are share groups. They would crowd the table, so a share group is shown when it is asked for.
    positions = group_positions(servers, with_seconds=True, with_share_groups=bool(group_filter.include))
    chosen = [position for position in positions if group_filter.accepts(position.group)]
    if request.group_id is not None and not chosen:
        raise MonitorError(notices.unknown_group(request.group_id, {position.group for position in positions}))
    groups.print_positions(chosen, are_groups_left_out=bool(positions))
