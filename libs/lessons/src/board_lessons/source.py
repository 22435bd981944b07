"""The code that a drill names, read from the checkout that this package is in, or else from the installed packages."""

import ast
import sys
import textwrap
from functools import lru_cache
from pathlib import Path

from board_lessons.drill import Drill
from board_lessons.drills import DRILLS

ROOT = Path(__file__).resolve().parents[4]


@lru_cache(len(DRILLS))
def function(drill: Drill, root: Path = ROOT) -> str:
    """The text of the drill's function; empty when it is not there, or somebody is in the middle of editing its file."""
    path, _, name = drill.code.partition(":")
    try:
        text = _find(root, path).read_text("utf-8")
        node: ast.AST = ast.parse(text)
        for part in name.split("."):
            node = {getattr(child, "name", None): child for child in ast.iter_child_nodes(node)}[part]
    except (OSError, SyntaxError, KeyError):
        return ""
    return textwrap.dedent(ast.get_source_segment(text, node, padded=True) or "")


def _find(root: Path, path: str) -> Path:
    """What follows `src/` in the checkout is the module's path where it is installed. Nothing is imported to find it."""
    installed = (Path(entry, path.rpartition("/src/")[2]) for entry in sys.path)
    return next((file for file in (root / path, *installed) if file.is_file()), root / path)
