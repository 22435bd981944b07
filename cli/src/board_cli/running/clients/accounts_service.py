"""Runs `manage.py` of the service that owns the accounts. The supervisor uses this too, so it imports no HTTP client."""

import subprocess

from board_cli.deployment.layout import Layout
from board_cli.errors import CliError, cause_in
from board_cli.services import SERVICES

TIMEOUT_SECONDS = 60.0


def setup_link(layout: Layout) -> str:
    """Return a new link that creates the first staff account, or an empty string if there is staff. Raises CliError."""
    return manage(layout, "setup_link").strip()


def manage(layout: Layout, command: str, *arguments: str) -> str:
    """Run `manage.py` of the service that owns the accounts, and return its output. Raises CliError if it fails or times out."""
    service = next(service for service in SERVICES.values() if service.keys)  # The one with the signing keys.
    try:
        done = subprocess.run(
            layout.manage(command, *arguments),
            cwd=service.directory,
            env=layout.service_env(service),
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )
    except subprocess.TimeoutExpired as error:
        raise CliError(
            f"a command of {service.name} did not finish within {TIMEOUT_SECONDS:.0f} s; is the machine overloaded?"
        ) from error
    if done.returncode != 0:
        cause = cause_in(done.stderr)
        is_refusal = "CommandError: " in done.stderr  # Such a message is about the user's input, and not about the service.
        raise CliError(cause if is_refusal else f"{service.name}: {cause}")
    return done.stdout
