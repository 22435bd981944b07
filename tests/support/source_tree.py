"""Lists what a reader of the repository has, without git, which a source archive lacks."""

import os
from pathlib import Path

# Built or installed here: a reader of the repository does not have them. Hidden directories are left out too.
GENERATED = frozenset({"build", "data", "dist", "node_modules", "__pycache__"})


def contents(root: Path) -> set[Path]:
    """Return all files and directories below `root`, except the generated and the hidden directories."""
    found = set()
    for directory, subdirectories, files in os.walk(root):
        subdirectories[:] = [name for name in subdirectories if name not in GENERATED and not name.startswith(".")]
        found |= {Path(directory), *(Path(directory, name) for name in files)}
    return found
