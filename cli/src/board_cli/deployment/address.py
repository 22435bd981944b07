"""The board's public URL: read from BOARD_PUBLIC_URL, stored in the data directory, or fetched from a running board."""

import json
import os
import subprocess
import sys
from pathlib import Path

from board_cli.deployment import first_location
from board_cli.deployment.inherited import inherited
from board_cli.deployment.loopback import probe
from board_cli.errors import CliError
from board_cli.files import write_atomically

VARIABLE = "BOARD_PUBLIC_URL"
TIMEOUT_SECONDS = 10.0
FILE = Path("keys", "public-url.json")  # Stored with the keys, so that a backup includes it.


def public_url() -> str:
    """Return the variable as the services normalise it, or an empty string if it is unset. Raises CliError if it is invalid."""
    if not os.environ.get(VARIABLE, "").strip():
        return ""
    # A subprocess, because this package may not import the services' library.
    command = [sys.executable, "-P", "-m", "servicekit.config.public_url"]
    result = subprocess.run(command, env=inherited(), capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise CliError(result.stderr.strip())
    return result.stdout.strip()


def chosen(data: Path, port_base: int) -> str:
    """Return the URL for this start: the variable if it is set, even if empty, or else the stored one. Raises CliError."""
    return public_url() if VARIABLE in os.environ else stored(data, port_base)


def stored(data: Path, port_base: int) -> str:
    """Return the URL of the last start, or "" for a copy of a board (other directory and other ports). Raises CliError."""
    try:
        content = json.loads((data / FILE).read_bytes())
        return "" if first_location.is_elsewhere(content, data, port_base) else str(content["url"])
    except (FileNotFoundError, NotADirectoryError):
        return ""
    except (OSError, ValueError, KeyError, TypeError) as error:
        # Do not start as a local board: that opens the Kafka admin pages to all, and makes the next person to sign up staff.
        raise CliError(
            f"the board's public address cannot be read from {data / FILE} ({error}); set {VARIABLE} for this start, "
            "to nothing if the board is not public"
        ) from error


def store(data: Path, port_base: int, url: str) -> None:
    """Store the address of this start, or forget it when it is empty. Raises OSError."""
    path = data / FILE
    if not url:
        path.unlink(missing_ok=True)
        return
    path.parent.mkdir(mode=0o700, exist_ok=True)
    write_atomically(path, json.dumps({"url": url, **first_location.place(data, port_base)}))


def warning_if_forgotten(data: Path, url: str) -> str:
    """Return a warning if a board that was public starts without a URL, and otherwise an empty string."""
    if url or not os.path.exists(data / FILE):
        return ""
    reason = f"{VARIABLE} is empty" if VARIABLE in os.environ else "it has another directory and other ports, as a trial copy has"
    return (
        f"warning: this board was public and starts as a local one, because {reason}; "
        f"if it is to stay public, stop it and start it with {VARIABLE} set to its address"
    )


def announcement(url: str) -> list[str]:
    lines = [f"public at {url}, through your proxy"]
    lines += [f"the board remembers this address; to forget it, start with {VARIABLE}= (empty)"]
    if url.startswith("http://"):
        lines += ["warning: without https:// passwords cross the network readable; use this in a private network only"]
    return lines


def variables_of(web_url: str) -> dict[str, str]:
    """Return the variables that make a command print the same links as the web service, or none if that does not respond."""
    try:
        site = probe(f"{web_url}/v1/site", TIMEOUT_SECONDS).json()
        return {VARIABLE: site["url"]} if site["is_public"] else {VARIABLE: "", "BOARD_LOCAL_URL": site["url"]}
    except (OSError, KeyError):  # The exceptions of requests derive from OSError.
        return {}
