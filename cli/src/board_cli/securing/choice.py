"""Whether a board is secured. The choice is a file among the keys, so that a backup has it too.

It is written before any secret. Everything else is made from it at each start, so an interrupted switch ends at the next one.
"""

import os
from pathlib import Path

from board_cli.errors import CliError
from board_cli.files import write_atomically

VARIABLE = "BOARD_SECURE"
FILE = "secure"
ON, OFF = "on", "off"
_WORDS = dict.fromkeys((ON, "1", "true", "yes"), True) | dict.fromkeys((OFF, "0", "false", "no"), False)


def wished(option: bool | None = None) -> bool | None:
    """Return the choice of `--secure` or `--no-secure`, or else that of the variable, or None if there is neither.

    Raises CliError if the variable is invalid.
    """
    value = os.environ.get(VARIABLE, "").strip()
    if value and value.lower() not in _WORDS:
        raise CliError(f"{VARIABLE}={value!r} is not allowed: {ON} or {OFF}")
    return _WORDS.get(value.lower()) if option is None else option


def stored(keys: Path) -> bool | None:
    """None when no choice was ever made. A damaged file means secured."""
    try:
        return (keys / FILE).read_bytes().strip().lower() != OFF.encode()
    except (FileNotFoundError, NotADirectoryError):
        return None
    except OSError:
        return True


def decide(keys: Path, wish: bool | None, *, is_new_and_public: bool) -> bool | None:
    """None for a plain board that nobody has chosen."""
    return next((one for one in (wish, stored(keys)) if one is not None), is_new_and_public or None)


def store(keys: Path, is_secure: bool | None) -> None:
    """Store the choice in the directory of the keys; None changes nothing. Raises OSError if the file cannot be written."""
    if is_secure is None or is_secure == stored(keys):
        return
    keys.mkdir(mode=0o700, exist_ok=True)
    write_atomically(keys / FILE, f"{ON if is_secure else OFF}\n", mode=0o600)
