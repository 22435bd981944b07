"""`./board new-service NAME`: write a service from the template, and add it to the files that list the services."""

import argparse
import shutil
from collections.abc import Iterable
from contextlib import ExitStack
from pathlib import Path

from board_cli.compose import generator, listings
from board_cli.deployment.current import deployment
from board_cli.deployment.ports import HOST, PORT_BASE
from board_cli.errors import CliError
from board_cli.scaffolding import names, template
from board_cli.services import DIRECTORY, ROOT, SERVICES, USER_PORTS, Service
from board_cli.terminal import Terminal


def run(arguments: argparse.Namespace) -> int:
    name, say = arguments.name, Terminal().say
    try:
        _, _, variables = generator.BASE_FILE.read_text("utf-8").partition("environment:\n")
        names.check(name, generator.FILE.read_text("utf-8") + variables)
        port = free_port(SERVICES.values())
        changed = _write(name, port)
    except OSError as error:
        raise CliError(f"no service was written: {error.filename}: {error.strerror}; fix that, and run it again") from error
    say(f"wrote services/{name}; its handlers are in src/{names.package_of(name)}/consumers.py")
    say(f"updated {', '.join(str(path.relative_to(ROOT)) for path in changed)}")
    say("\n".join(["start it with", *deployment().start_new_service()]))
    say(f"then, with the default ports\n    curl {HOST}:{PORT_BASE}/{name}/v1/articles")
    return 0


def free_port(services: Iterable[Service]) -> int:
    """Return the first of the users' ports that no service has. Raises CliError if there is none."""
    if free := sorted(set(USER_PORTS) - {service.port for service in services}):
        return free[0]
    raise CliError(f"all {len(USER_PORTS)} ports for your own services are taken; first delete one of them from services/")


def _write(name: str, port: int) -> list[Path]:
    """Write the service and the listings, and return those that have changed. Any failure, and Ctrl-C, undoes all of it."""
    directory = DIRECTORY / name
    files = template.render(name, port)
    with ExitStack() as undo:
        directory.mkdir()
        undo.callback(shutil.rmtree, directory, ignore_errors=True)
        # The manifest comes last: without it, what a killed process leaves behind does not count as a service.
        for path in sorted(files, key=lambda path: path.name == "pyproject.toml"):
            (directory / path).parent.mkdir(parents=True, exist_ok=True)
            (directory / path).write_text(files[path], "utf-8")
        changed = listings.update()
        undo.pop_all()
    return changed
