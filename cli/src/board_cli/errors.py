"""The error that a command ends with, and the cause in the output of a process that has failed."""

import re

# How PostgreSQL and SQLite report a missing table.
_MISSING_TABLE = re.compile(r'relation "\w+" does not exist|no such table: \w+')


class CliError(Exception):
    """A problem that the user can fix. The command prints its message without a traceback, and exits with status 1."""


def cause_in(output: str) -> str:
    """Return the line that says why a service's `manage.py` has failed.

    That is the first line of its error. PostgreSQL's errors go on to quote the statement, and end with a caret below it.
    """
    _, traceback, rest = output.rpartition("Traceback (most recent call last):\n")
    lines = [line for line in rest.splitlines() if line.strip()] or ["it ended without output"]
    messages = [line for line in lines if line.startswith("CommandError: ")]
    if traceback:
        messages += [line for line in lines if not line.startswith(" ")]  # The frames are indented.
    cause = (messages[0] if messages else lines[-1]).removeprefix("CommandError: ")
    if missing_table := _MISSING_TABLE.search(cause):
        return f"its database is not migrated ({missing_table[0]}); start the board first"
    return cause
