"""Reads the source of the function that a lesson shows, from the checkout or else from the installed packages."""

import ast
import sys
import textwrap
from functools import lru_cache
from pathlib import Path

from board_lessons.drill import Drill
from board_lessons.drills import DRILLS

ROOT = Path(__file__).resolve().parents[4]  # The root of the repository.


@lru_cache(len(DRILLS))
def function(drill: Drill, root: Path = ROOT) -> str:
    """Return the source of the drill's function, or an empty string if it is missing or its file has a syntax error."""
    path, _, name = drill.code.partition(":")  # such as "broker/src/tinykraft/raft/core.py:RaftCore.observe_vote"
    try:
        text = _find(root, path).read_text("utf-8")
        node: ast.AST = ast.parse(text)
        for part in name.split("."):
            node = {getattr(child, "name", None): child for child in ast.iter_child_nodes(node)}[part]
    except (OSError, SyntaxError, KeyError):
        return ""
    return textwrap.dedent(ast.get_source_segment(text, node, padded=True) or "")


def _find(root: Path, path: str) -> Path:
    """Locate the file without importing it. When installed, its path is the part after `src/`."""
    installed = (Path(entry, path.rpartition("/src/")[2]) for entry in sys.path)
    return next((file for file in (root / path, *installed) if file.is_file()), root / path)
