"""`./board compose`: update the services' part of docker-compose.yml."""

import argparse

from board_cli.compose import generator
from board_cli.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    changed = generator.write()
    Terminal().say(f"{generator.FILE.name} {'is renewed' if changed else 'was up to date'}")
    return 0
