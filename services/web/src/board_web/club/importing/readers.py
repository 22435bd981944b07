"""Keeps an import from showing an exported board to more readers than it had."""

from board_rules.reading.policy import EVERYBODY, Policy, admits
from django.conf import settings
from django.core.management.base import CommandError
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import Unavailable

TIMEOUT_SECONDS = 10.0


def require_no_more_readers(board_id: str, readers: str) -> None:
    """Raise CommandError unless the board's audience is `readers` (everybody, members or staff), or a narrower one."""
    if readers == EVERYBODY:
        return
    audience = _current_policy().audience_of_board(int(board_id))
    if not admits(readers, audience):
        raise CommandError(
            f"nothing was imported: the archive has texts that only {readers} could read, but {audience} can read this board; "
            f"restrict it to {readers} at /mod/boards, or choose another with --board"
        )


def _current_policy() -> Policy:
    """Ask the article service itself. The pages' cached policy counts an unknown board as private, which is unsafe here."""
    problem = "nothing was imported: the article service does not say who can read this board; see `board status`, and try again"
    try:
        response = Neighbours(1, TIMEOUT_SECONDS).get(f"{settings.ARTICLE_URL}/v1/reading")
    except Unavailable as error:
        raise CommandError(problem) from error
    if response is None:
        raise CommandError(problem)
    boards = {int(board_id): audience for board_id, audience in response["boards"].items()}
    return Policy(response["site"], boards)
