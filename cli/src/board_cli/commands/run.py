"""`./board run SERVICE [COMMAND…]`: run any command, or a shell, in a service's directory with the board's environment."""

import argparse
import os
import sys
from pathlib import Path

from board_cli.commands.manage import environment_of
from board_cli.errors import CliError
from board_cli.running.processes import foreground

# Beginnings of the names of variables that configure the programs which people run here. Those of Celery are left out, because
# another project's CELERY_BROKER_URL would replace the board's broker.
_PROGRAM_PREFIXES = ("GUNICORN_", "UVICORN_", "GRANIAN_", "UWSGI_", "WEB_CONCURRENCY", "FORWARDED_ALLOW_IPS")


def run(arguments: argparse.Namespace) -> int:
    service = foreground.service_named(arguments.service)
    command = arguments.words or [os.environ.get("SHELL") or "sh"]
    env = foreground.interactive(environment_of(arguments.data, service))
    env |= {name: value for name, value in os.environ.items() if name.startswith(_PROGRAM_PREFIXES)}
    env["BOARD_RUN"] = "1"  # This tells the service's tests to drop these variables, so that they leave the board alone.
    # As after activating the board's virtual environment, `python`, `celery` and `pytest` are its own.
    env["PATH"] = os.pathsep.join([str(Path(sys.executable).parent), env.get("PATH", os.defpath)])
    os.chdir(service.directory)
    try:
        os.execvpe(command[0], command, env)
    except FileNotFoundError:
        raise CliError(f"there is no program {command[0]}; install it with {sys.executable} -m pip install") from None
    except OSError as error:
        raise CliError(f"{command[0]} cannot be run: {error.strerror}") from error
