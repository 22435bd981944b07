"""Decides and stores whether a board is secured, which means TLS, logins and ACLs on its brokers, and a password on Valkey.

The choice is a file in `keys`, the directory of the token keys, so that backups include it. It is written before any secret. Each
start derives all other security files from it, and so completes an interrupted change between on and off.
"""

from pathlib import Path

from board_cli.deployment import switches
from board_cli.files import write_atomically

VARIABLE = "BOARD_SECURE"
FILE = "secure"
ON, OFF = "on", "off"


def wished(option: bool | None = None) -> bool | None:
    """Return what the user asks for: the command-line option, else BOARD_SECURE, else None. Raises CliError on a bad value."""
    return switches.requested(VARIABLE, option)


def stored(keys: Path) -> bool | None:
    """Return the stored choice, or None if there is none. A damaged file means secured."""
    try:
        return (keys / FILE).read_bytes().strip().lower() != OFF.encode()
    except (FileNotFoundError, NotADirectoryError):
        return None
    except OSError:
        return True


def decide(keys: Path, wish: bool | None, *, is_public: bool) -> bool | None:
    """Return `wish`, else the stored choice, else True for a public board. None means unsecured by default."""
    default = True if is_public else None
    return next((choice for choice in (wish, stored(keys)) if choice is not None), default)


def store(keys: Path, is_secure: bool | None) -> None:
    """Store the choice in the directory of the keys; None changes nothing. Raises OSError if the file cannot be written."""
    if is_secure is None or is_secure == stored(keys):
        return
    keys.mkdir(mode=0o700, exist_ok=True)
    write_atomically(keys / FILE, f"{ON if is_secure else OFF}\n", mode=0o600)
