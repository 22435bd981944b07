"""`./board groups`: how far each group has come, in the columns of Kafka's `consumer-groups --describe`, and in seconds."""

import argparse

from board_cli.clients.groups import group_positions
from board_cli.deployment.state import require_running
from board_cli.terminal import Terminal, plain_table


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    positions = group_positions(layout.bootstrap_servers, with_seconds=True)
    columns = ("GROUP", "TOPIC", "PARTITION", "COMMITTED-OFFSET", "LOG-END-OFFSET", "LAG", "SECONDS", "MEMBER", "HOST")
    table = plain_table(*columns)
    for one in positions:
        seconds = None if one.seconds_behind is None else round(one.seconds_behind, 1)
        values = (one.group, one.topic, one.partition, one.committed, one.log_end, one.lag, seconds, one.member, one.host)
        table.add_row(*("-" if value is None else str(value) for value in values))
    terminal = Terminal()
    if positions:
        terminal.show(table)
    else:
        terminal.say("no group has a partition yet; a new one waits group.initial.rebalance.delay.ms for more members")
    return 0
