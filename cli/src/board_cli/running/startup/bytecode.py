"""Compiles the bytecode of the installed libraries for low-memory mode, if the launcher has left that out (ADR 0179).

A process that compiles the modules that it imports stays larger for as long as it runs.
"""

import contextlib
import re
import sys
from pathlib import Path

from board_cli.running.startup.steps import Say

MISSING = Path(sys.prefix, ".board-without-bytecode")
UNUSED = re.compile(r"/site-packages/(Cython|pip|setuptools|prompt_toolkit)/")


def compile_libraries(say: Say) -> None:
    import compileall  # noqa: PLC0415 - only the forked process should load it

    compileall.compile_dir(MISSING.parent / "lib", rx=UNUSED, quiet=2)
    with contextlib.suppress(OSError):  # The environment may belong to another user.
        MISSING.unlink()
