"""Records the path and base port with which a data directory was first used. If both differ later, the directory is a copy."""

import json
from pathlib import Path
from typing import Any

from board_cli.files import write_atomically

FILE = Path("keys", "origin.json")  # Stored with the keys, so that every copy and backup of the board includes it.


def note(data: Path, port_base: int) -> None:
    """Record the data directory's present location, unless one is recorded already."""
    _write(data, str(data.resolve()), port_base)


def note_unknown(data: Path) -> None:
    """Record a placeholder for a restored board whose backup had no location, so that it always counts as a copy."""
    _write(data, "the board of the backup", 0)


def _write(data: Path, directory: str, port_base: int) -> None:
    if not (data / FILE).exists():
        (data / FILE).parent.mkdir(mode=0o700, exist_ok=True)
        write_atomically(data / FILE, json.dumps({"directory": directory, "port_base": port_base}) + "\n")


def place(data: Path, port_base: int) -> dict[str, Any]:
    """Return the location in the form that `is_elsewhere` compares."""
    return {"directory": str(data.resolve()), "port_base": port_base}


def is_elsewhere(stored: dict[str, Any], data: Path, port_base: int) -> bool:
    """Return whether both the path and the ports differ from a stored place. Raises KeyError."""
    return all(stored[name] != value for name, value in place(data, port_base).items())


def copied_from(data: Path, port_base: int) -> str | None:
    """Return the original's directory if both the path and the ports differ from the recorded ones, and otherwise None."""
    try:
        origin = json.loads((data / FILE).read_text())
        is_copy = is_elsewhere(origin, data, port_base)
    except (OSError, ValueError, KeyError, TypeError):
        return None
    return str(origin["directory"]) if is_copy else None
