"""Runs a service's manage.py in the user's terminal, for `./board manage` and `./board dev`."""

import contextlib
import os
import pdb
import runpy
import sys
import termios
import traceback
from typing import NoReturn

from board_cli.deployment.process_spec import ProcessSpec
from board_cli.errors import CliError
from board_cli.services import SERVICES, Service

# Beginnings of the names of variables that terminals, Django's prompts and debuggers need, and that supervised processes lack.
INTERACTIVE_PREFIXES = (
    *("TERM", "COLORTERM", "NO_COLOR", "COLUMNS", "LINES", "PAGER", "EDITOR", "VISUAL", "DJANGO_COLORS", "DJANGO_SUPERUSER_"),
    *("PYTHONBREAKPOINT", "PYDEVD_", "DEBUGPY_", "PYCHARM_"),
)


def service_named(name: str) -> Service:
    if name not in SERVICES:
        raise CliError(f"there is no service {name!r}; there are {', '.join(SERVICES)}")
    return SERVICES[name]


def interactive(env: dict[str, str]) -> dict[str, str]:
    """Return a service's environment for a terminal, in which `breakpoint()` works."""
    of_service = {name: value for name, value in env.items() if name != "PYTHONBREAKPOINT"}
    return of_service | {name: value for name, value in os.environ.items() if name.startswith(INTERACTIVE_PREFIXES)}


def become(spec: ProcessSpec) -> NoReturn:
    """Run the script in this very Python, so that an IDE's debugger stays attached, and `kill -9` leaves nothing behind."""
    env = interactive(spec.env)
    os.environ.clear()
    os.environ.update(env)
    os.chdir(spec.cwd)
    sys.argv = list(spec.command[1:])
    _restore_terminal_at_exit()
    if sys.breakpointhook is sys.__breakpointhook__ and "PYTHONBREAKPOINT" not in env:  # No other debugger was chosen.
        sys.breakpointhook = enter_debugger
    status = _run(str(spec.cwd / sys.argv[0]))
    sys.stdout.flush()
    os._exit(status)  # An ordinary exit would wait for a thread that stands at a breakpoint.


def _run(script: str) -> int:
    """Run the script, and return the exit status that Python would give it."""
    try:
        runpy.run_path(script, run_name="__main__")
    except SystemExit as ending:
        if isinstance(ending.code, str):
            sys.stderr.write(f"{ending.code}\n")
            return 1
        return ending.code or 0
    except Exception:  # noqa: BLE001 - it is printed as Python would
        traceback.print_exc()
        return 1
    return 0


class _Debugger(pdb.Pdb):
    def do_quit(self, arg: str) -> NoReturn:
        """End the process. The supervised process takes over, and handles the present event again."""
        os._exit(0)  # pdb's own `quit` raises an exception, which would turn the event into a dead letter.

    do_q = do_exit = do_EOF = do_quit


def enter_debugger() -> None:
    _Debugger(nosigint=True).set_trace(sys._getframe(1))


def _restore_terminal_at_exit() -> None:
    """Make `os._exit` restore the terminal. A worker ends that way after Ctrl-C at pdb's prompt, which has turned echo off."""
    if not os.isatty(0):
        return
    attributes = termios.tcgetattr(0)
    exit_now = os._exit

    def restore_and_exit(status: int) -> NoReturn:
        with contextlib.suppress(termios.error):  # The terminal may be closed.
            if termios.tcgetattr(0) != attributes:
                termios.tcsetattr(0, termios.TCSANOW, attributes)
        exit_now(status)

    os._exit = restore_and_exit
