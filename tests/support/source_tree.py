"""Lists what a reader of the repository has, without git, which a source archive lacks."""

import os
from pathlib import Path

# Built or installed here: a reader of the repository does not have them. Hidden directories are left out too.
GENERATED = frozenset({"build", "data", "dist", "node_modules", "__pycache__"})
# A virtual environment or a board's data directory may have any name, and is recognized by one of these files.
MARKER_FILES = ("pyvenv.cfg", "keys/public.pem")


def is_source(directory: Path) -> bool:
    if directory.name in GENERATED or directory.name.startswith("."):
        return False
    return not any(os.path.exists(directory / name) for name in MARKER_FILES)


def contents(root: Path) -> set[Path]:
    """Return all files and directories below `root`, except the generated and the hidden directories."""
    found = set()
    for directory, subdirectories, files in os.walk(root):
        subdirectories[:] = [name for name in subdirectories if is_source(Path(directory, name))]
        found |= {Path(directory), *(Path(directory, name) for name in files)}
    return found
