"""`./board makemigrations NAME`: run Django's makemigrations for a service. It needs no running board, and opens no data."""

import argparse
import subprocess
import sys
import tempfile
from urllib.parse import quote

from board_cli.deployment.inherited import inherited
from board_cli.errors import CliError
from board_cli.services import SERVICES


def run(arguments: argparse.Namespace) -> int:
    owners = [name for name, service in SERVICES.items() if service.database]
    if arguments.name not in owners:
        raise CliError(f"{arguments.name!r} is not a service with a database; these are: {', '.join(owners)}")
    service = SERVICES[arguments.name]
    sources = service.directory / "src"
    # Django ignores an app without a directory of migrations unless it is named. Web has several apps, none named like it.
    labels = [service.package] if (sources / service.package / "models.py").exists() else []
    with tempfile.TemporaryDirectory() as directory:
        # In a container, PYTHONPATH makes Django write into the checkout, and not beside the image's copy of the service.
        env = inherited() | {"DATABASE_URL": f"sqlite:///{quote(directory)}/empty.sqlite3", "PYTHONPATH": str(sources)}
        command = [sys.executable, "manage.py", "makemigrations", *labels]
        # Django may ask questions, such as for the default of a new field, so it gets the terminal.
        return subprocess.run(command, cwd=service.directory, env=env, check=False).returncode
