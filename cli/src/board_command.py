"""The installed command `board`: starts `python -m board_cli` again, without what the shell has set for other Python programs.

In a checkout, `clean_environment` in the script `./board` does the same. This module is outside the package, and imports only
what Python has loaded already, because PYTHONPATH may lead to another project's `board_cli`.
"""

import os
import sys

# This variable stays, because it locates a board that `pip install --user` has installed.
KEPT = "PYTHONUSERBASE"


def main() -> None:
    if sys.platform in ("win32", "cygwin", "msys"):
        sys.exit("board: the board does not run on Windows itself; use Docker Compose (docker compose up) or WSL 2")
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTHON") or name == KEPT}
    # File names and output must be UTF-8. Python ensures that when LANG is C, but not when LC_ALL is.
    if environment.get("LC_ALL") in {"C", "POSIX"}:
        del environment["LC_ALL"]
    environment |= {"PYTHONUTF8": "1", "BOARD_COMMAND": "board"}
    # With -P, Python does not look for modules in the current directory.
    os.execve(sys.executable, [sys.executable, "-P", "-m", "board_cli", *sys.argv[1:]], environment)
