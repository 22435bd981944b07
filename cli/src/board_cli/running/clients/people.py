"""Issues tokens and manages staff by running `manage.py` of the service that owns the accounts and the private signing key."""

import json
from contextlib import closing
from functools import cache

from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.running.clients.accounts_service import manage
from board_cli.running.clients.api import Board, Json, NoResponse, Refused

MINUTES_DEFAULT = 60
STAFF = "board-staff"  # The user who creates the boards for `./board load` and for drills (failure experiments).


def log_in(
    layout: Layout,
    *names: str,
    staff: bool = False,
    existing: bool = False,
    suspended: bool = True,
    minutes: int = MINUTES_DEFAULT,
    sample: bool = False,
) -> dict[str, str]:
    """Return a token for each name, by user id and in the order of the names. Raises CliError if manage.py fails or times out.

    Missing accounts are created without a password. `staff` makes the accounts staff (those with a password only with
    `existing`). `suspended` includes suspended accounts, so that moderating the sample users stops no seed, load or drill.
    `sample` is for generated users: if a real member has such a name, a separate account is used instead of the member's.
    """
    options = [*(["--staff"] if staff else []), *(["--existing"] if existing else []), *(["--suspended"] if suspended else [])]
    return _tokens(layout, *names, *options, *(["--sample"] if sample else []), "--minutes", str(minutes))


def tokens_of(layout: Layout, user_ids: frozenset[str]) -> dict[str, str]:
    """Return a token by user id, also for writers from before accounts existed. Results are cached. Raises CliError."""
    return {person["id"]: person["token"] for person in _by_ids(layout, user_ids)}


def who_has_left(layout: Layout, user_ids: frozenset[str]) -> set[str]:
    """Return the ids whose accounts were deleted. Shares the cache of `tokens_of`. Raises CliError."""
    return {person["id"] for person in _by_ids(layout, user_ids) if person.get("left")}


@cache
def _by_ids(layout: Layout, user_ids: frozenset[str]) -> list[Json]:
    return list(json.loads(manage(layout, "tokens", *sorted(user_ids), "--ids")).values()) if user_ids else []


def ensure_board(layout: Layout, slug: str, name_ko: str, name_en: str) -> str:
    """Return the id of the board with this slug, which is created if it is missing. Raises CliError if members cannot write."""
    with closing(Board.of(layout)) as board:
        try:
            found = next((item for item in board.call("article", "GET", "boards").json()["items"] if item["slug"] == slug), None)
            if found is not None and found.get("reading") == "staff":
                raise CliError(
                    f"the board {slug} is for staff, but this command writes as members; open it to them at /mod/boards"
                )
            if found is not None:
                return str(found["id"])
            tokens = log_in(layout, STAFF, staff=True, sample=True)
            with closing(Board.of(layout, tokens)) as staff:
                return staff.create_board(slug, name_ko, name_en, *tokens)  # The only key of `tokens` is the staff's id.
        except (Refused, NoResponse) as error:
            raise CliError(f"failed to create board {slug}: {error}") from error


def make_staff(layout: Layout, name: str) -> None:
    """Give an existing account staff rights. Raises CliError if nobody has this name."""
    manage(layout, "staff", name)


def revoke_staff(layout: Layout, name: str) -> None:
    """Make a member of staff an ordinary member, and end their tokens. Raises CliError if nobody has this name."""
    manage(layout, "staff", "--revoke", "--", name)


def _tokens(layout: Layout, *arguments: str) -> dict[str, str]:
    return {person["id"]: person["token"] for person in json.loads(manage(layout, "tokens", *arguments)).values()}
