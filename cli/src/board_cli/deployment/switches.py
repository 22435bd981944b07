"""Reads a choice of `./board up` that is on or off, and that has both a command-line option and an environment variable."""

import os

from board_cli.errors import CliError

_WORDS = dict.fromkeys(("on", "1", "true", "yes"), True) | dict.fromkeys(("off", "0", "false", "no"), False)


def requested(variable: str, option: bool | None) -> bool | None:
    """Return the option, else the variable's value, else None. Raises CliError if the variable has an unknown value."""
    value = os.environ.get(variable, "").strip()
    if value and value.lower() not in _WORDS:
        raise CliError(f"{variable}={value!r} is not allowed: on or off")
    return _WORDS.get(value.lower()) if option is None else option
