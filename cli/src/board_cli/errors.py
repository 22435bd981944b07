"""The error that a command ends with."""


class CliError(Exception):
    """A problem that the user can fix; shown as one line, exit status 1."""
