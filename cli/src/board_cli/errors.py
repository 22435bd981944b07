"""The error that a command ends with."""


class CliError(Exception):
    """A problem that the user can fix. The command prints its message without a traceback, and exits with status 1."""
