"""Tests which line of a failed `manage.py` a command shows as the cause."""

import pytest
from board_cli.errors import cause_in

TRACEBACK = 'Traceback (most recent call last):\n  File "manage.py", line 5, in <module>\n    main()\n'
STATEMENT = 'LINE 1: SELECT "id" FROM "account"\n                         ^\n'
CHAIN = "\nThe above exception was the direct cause of the following exception:\n\n"


def postgresql_failure(message: str) -> str:
    first = f"{TRACEBACK}psycopg.Error: {message}\n{STATEMENT}"
    return f"{first}{CHAIN}{TRACEBACK}django.db.utils.ProgrammingError: {message}\n{STATEMENT}"


@pytest.mark.parametrize(
    ("output", "cause"),
    [
        (
            postgresql_failure('relation "account" does not exist'),
            'its database is not migrated (relation "account" does not exist); start the board first',
        ),
        (
            f"{TRACEBACK}django.db.utils.OperationalError: no such table: account\n",
            "its database is not migrated (no such table: account); start the board first",
        ),
        (postgresql_failure("syntax error"), "django.db.utils.ProgrammingError: syntax error"),
        (f"{TRACEBACK}KeyError: 'logged'\nCommandError: nobody has this name\n", "nobody has this name"),
        ("a warning\nLOG_LEVEL='x' is not allowed\n\n", "LOG_LEVEL='x' is not allowed"),
    ],
)
def test_the_cause_is_the_first_line_of_the_last_error(output: str, cause: str) -> None:
    assert cause_in(output) == cause
