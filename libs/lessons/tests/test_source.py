"""Tests of reading the source of the function that a lesson shows. A missing function gives an empty string.

Each Kafka lesson has a drill (an experiment), whose `code` names a function of this repository as "path:function" or
"path:Class.method".
"""

import ast
import re
from dataclasses import replace
from pathlib import Path

import pytest
from board_lessons import source
from board_lessons.drill import Drill
from board_lessons.drills import DRILLS


@pytest.mark.parametrize("drill", DRILLS.values(), ids=DRILLS)
def test_source_is_exactly_the_named_function(drill: Drill) -> None:
    (found,) = ast.parse(source.function(drill)).body
    assert isinstance(found, ast.FunctionDef | ast.AsyncFunctionDef)
    assert found.name == re.split("[:.]", drill.code)[-1]


@pytest.mark.parametrize("text", [None, "def wanted(", "def renamed(): ..."])
def test_missing_or_unparsable_function_gives_an_empty_string(text: str | None, tmp_path: Path) -> None:
    if text is not None:
        (tmp_path / "one.py").write_text(text, "utf-8")
    assert source.function(replace(DRILLS["acks"], code="one.py:wanted"), tmp_path) == ""
