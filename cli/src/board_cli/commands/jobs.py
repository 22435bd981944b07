"""`./board jobs`: enqueue the services' periodic jobs now, without waiting for their schedule."""

import argparse
import re
import subprocess

from board_cli.deployment.state import require_running
from board_cli.errors import CliError, cause_in
from board_cli.installation import PROGRAM
from board_cli.services import SERVICES
from board_cli.terminal import Terminal, working

TIMEOUT_SECONDS = 60.0


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    terminal = Terminal()
    for service in SERVICES.values():
        if not service.jobs:
            continue
        command = layout.manage("jobs", "--now")
        env = layout.service_env(service)
        try:
            with working(f"sending the jobs of {service.name}"):
                done = subprocess.run(
                    command, cwd=service.directory, env=env, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
                )
        except subprocess.TimeoutExpired as error:
            raise CliError(f"{service.name}: no broker took the jobs within {TIMEOUT_SECONDS:.0f} s") from error
        if done.returncode != 0:
            raise CliError(f"{service.name}: {_why(done.stderr)}")
        terminal.say(f"{service.name}: {done.stdout.strip()}")
    terminal.say(f"{PROGRAM} status shows what they have found")
    return 0


def _why(errors: str) -> str:
    """Extract a readable cause from a failed command's standard error."""
    cause = cause_in(errors)
    found = re.search(r'KafkaError\{.*?str="(.*?)"\}', cause)
    return f"no broker took the jobs: {found.group(1)}; see {PROGRAM} status" if found else cause
