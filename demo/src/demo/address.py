"""The address under which people reach a board: as BOARD_PUBLIC_URL gives it, and as a running board says it."""

import os
import subprocess
import sys

from demo.errors import DemoError
from demo.inherited import inherited
from demo.installation import PROGRAM
from demo.loopback import probe

VARIABLE = "BOARD_PUBLIC_URL"
TIMEOUT_SECONDS = 10.0


def public_url() -> str:
    """The variable as the services will read it; empty when it is not set. DemoError when they would refuse it."""
    if not os.environ.get(VARIABLE, "").strip():
        return ""
    command = [sys.executable, "-P", "-m", "servicekit.public_url"]
    done = subprocess.run(command, env=inherited(), capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise DemoError(done.stderr.strip())
    return done.stdout.strip()


def announcement(url: str) -> list[str]:
    """What the operator of a public board is told at its start."""
    lines = [f"public at {url}, through your proxy; to become staff, sign up there and run {PROGRAM} staff NAME"]
    if url.startswith("http://"):
        lines += ["warning: without https:// passwords cross the network readable; use this in a private network only"]
    return lines


def variables_of(web_url: str) -> dict[str, str]:
    """The variables with which a command prints the links of the web service at `web_url`; none when that does not answer."""
    try:
        site = probe(f"{web_url}/v1/site", TIMEOUT_SECONDS).json()
        return {VARIABLE: site["url"]} if site["is_public"] else {VARIABLE: "", "BOARD_LOCAL_URL": site["url"]}
    except (OSError, KeyError):  # requests' exceptions are some
        return {}
