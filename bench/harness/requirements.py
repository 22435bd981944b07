"""Tells a measurement that this machine cannot make from one that failed."""

import shutil
import subprocess

TIMEOUT_SECONDS = 60


class NotRun(Exception):
    """A program or a permission is missing. The message names it."""


def require_docker(*command: str) -> None:
    """Raise NotRun unless a Docker engine answers, and `docker COMMAND` succeeds too."""
    if shutil.which("docker") is None:
        raise NotRun("docker is not installed")
    for arguments in filter(None, (("info",), command)):
        if subprocess.run(["docker", *arguments], capture_output=True, timeout=TIMEOUT_SECONDS, check=False).returncode:
            raise NotRun(f"no Docker engine: `docker {' '.join(arguments)}` fails")
