"""`./board makemigrations NAME …`: run Django's makemigrations for a service. It needs no running board, and opens no data."""

import argparse

from board_cli.errors import CliError
from board_cli.running.processes.offline import manage_without_board
from board_cli.services import SERVICES


def run(arguments: argparse.Namespace) -> int:
    owners = [name for name, service in SERVICES.items() if service.database]
    if arguments.name not in owners:
        raise CliError(f"{arguments.name!r} is not a service with a database; these are: {', '.join(owners)}")
    service = SERVICES[arguments.name]
    sources = service.directory / "src"
    # Django ignores an app without a directory of migrations unless it is named. Web has several apps, none named like it.
    labels = [service.package] if (sources / service.package / "models.py").exists() else []
    return manage_without_board(service, ["makemigrations", *labels, *arguments.words])
