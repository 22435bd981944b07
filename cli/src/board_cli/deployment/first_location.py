"""Where a data directory was first used, so that a copy which runs next to its original knows that it is one.

Such a copy has another path and other ports. The file is written once. The brokers' directories look after themselves.
"""

import json
from pathlib import Path
from typing import Any

# Next to the keys, which the copy shares with its original.
FILE = Path("keys", "origin.json")


def note(data: Path, port_base: int) -> None:
    """Write the file, unless it exists."""
    _write(data, str(data.resolve()), port_base)


def note_unknown(data: Path) -> None:
    """For a restored board whose original had no such file: wherever that runs, this one is a copy."""
    _write(data, "the board of the backup", 0)


def _write(data: Path, directory: str, port_base: int) -> None:
    if not (data / FILE).exists():
        (data / FILE).parent.mkdir(mode=0o700, exist_ok=True)
        (data / FILE).write_text(json.dumps({"directory": directory, "port_base": port_base}) + "\n")


def place(data: Path, port_base: int) -> dict[str, Any]:
    """Where a board runs, in the form that `is_elsewhere` compares."""
    return {"directory": str(data.resolve()), "port_base": port_base}


def is_elsewhere(stored: dict[str, Any], data: Path, port_base: int) -> bool:
    """Whether both the path and the ports differ from a stored place. Raises KeyError."""
    return all(stored[name] != value for name, value in place(data, port_base).items())


def copied_from(data: Path, port_base: int) -> str | None:
    """The directory of the original; None for an original, and for one that only has another path or only other ports."""
    try:
        first = json.loads((data / FILE).read_text())
        is_copy = is_elsewhere(first, data, port_base)
    except (OSError, ValueError, KeyError, TypeError):
        return None
    return str(first["directory"]) if is_copy else None
