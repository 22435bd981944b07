"""The exit statuses of the monitor's commands, and the errors with which they end."""

from enum import IntEnum


class ExitStatus(IntEnum):
    """The exit statuses of `groups --check`. Without that option, an error other than one of usage has the status 1."""

    HEALTHY = 0
    TROUBLE = 1
    USAGE = 2  # The status with which argparse ends.
    CANNOT_ASK = 3
    UNDECIDED = 4


class MonitorError(Exception):
    """A problem that the user can fix. The command prints its message without a traceback."""


class CannotAsk(MonitorError):
    """The cluster does not respond, refuses the login, or does not list its groups."""
