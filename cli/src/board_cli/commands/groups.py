"""`./board groups`: print each consumer group's offsets and lag, like `kafka-consumer-groups --describe`."""

import argparse

from board_cli.clients.groups import group_positions
from board_cli.deployment.state import require_running
from board_cli.terminal import Terminal, plain_table


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    positions = group_positions(layout.bootstrap_servers, with_seconds=True)
    columns = ("GROUP", "TOPIC", "PARTITION", "COMMITTED-OFFSET", "LOG-END-OFFSET", "LAG", "SECONDS", "MEMBER", "HOST")
    table = plain_table(*columns)
    for row in positions:
        seconds = None if row.seconds_behind is None else round(row.seconds_behind, 1)
        values = (row.group, row.topic, row.partition, row.committed, row.log_end, row.lag, seconds, row.member, row.host)
        table.add_row(*("-" if value is None else str(value) for value in values))
    terminal = Terminal()
    if positions:
        terminal.show(table)
    else:
        terminal.say("no group has a partition yet; a new one waits group.initial.rebalance.delay.ms for more members")
    return 0
