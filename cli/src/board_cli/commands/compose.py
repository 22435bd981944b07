"""`./board compose`: update the lists of services in docker-compose.yml, the chart's values, alert rules and the Caddyfile."""

import argparse

from board_cli.compose import generator, listings
from board_cli.errors import CliError
from board_cli.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    try:
        changed = listings.update()
    except OSError as error:
        raise CliError(f"nothing was changed: {error.filename}: {error.strerror}; fix that, and run it again") from error
    Terminal().say("\n".join(f"{path.name} is renewed" for path in changed) or f"{generator.FILE.name} was up to date")
    return 0
