"""`./board token NAME`: print an API token, as in `curl -H "Authorization: Bearer $(./board token mina)" …`."""

import argparse

from board_cli.deployment.state import require_running
from board_cli.running.clients.people import log_in


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    (token,) = log_in(layout, arguments.name, staff=arguments.staff, existing=arguments.existing, suspended=False).values()
    print(token)  # noqa: T201 - `Terminal` would wrap the token
    return 0
