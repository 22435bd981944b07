"""Stores the reading policy: the audience (everybody, members or staff) of the site and of each board.

`board_rules.reading` evaluates the policy. Other services cache the audience of each article until the policy's revision changes,
so every transaction that changes an existing article's audience must call `revise`. To `announce` is to write to Valkey (a Redis
fork) the revision and whether anything is private, which makes those services refresh their caches.
"""

import secrets
from collections.abc import Collection
from typing import TYPE_CHECKING

from board_rules.reading import mode
from board_rules.reading.announcements import announce, announce_closing
from board_rules.reading.policy import EVERYBODY, MEMBERS, Policy, Scope, audience_of
from django.conf import settings
from django.core.exceptions import PermissionDenied
from django.db import transaction
from servicekit.db.plain_sql import places, rows
from servicekit.outbox import unit_of_work
from servicekit.outbox.changes import changes as change_notes
from servicekit.rest.problems import FieldConflict, NotFound, Unavailable
from servicekit.runtime import change_feed

from article.models import SITE_ID, Article, Origin, Site

if TYPE_CHECKING:  # A purge uses this module, and does without the 8 MB that the libraries for tokens and OpenAPI take.
    from servicekit.rest.identity import Caller


def is_site_fixed() -> bool:
    return bool(settings.BOARD_READING == MEMBERS)  # This environment variable makes the site members-only; staff cannot undo it.


def policy() -> Policy:
    """Read the policy in one statement, so that a concurrent change cannot pair a revision with other audiences."""
    policy_rows = rows(
        "SELECT id, reading, NULL, NULL FROM board UNION ALL SELECT NULL, reading, revision, origin FROM article_site"
    )
    site_rows = (site_row for board_id, *site_row in policy_rows if board_id is None)
    stored, revision, origin = next(site_rows, (EVERYBODY, "", Origin.DEFAULT))  # The site has no row until the policy changes.
    boards = {board_id: reading for board_id, reading, *_ in policy_rows if board_id is not None}
    site = _site_audience(stored, origin)
    return Policy(site, boards, revision, site_is_inherited=origin == Origin.INHERITED and site == stored)


def _site_audience(stored: str, origin: str) -> str:
    """Apply the environment to the stored audience. Unless somebody has chosen, a board with a public address is for members."""
    if is_site_fixed():
        return MEMBERS
    if origin != Origin.DEFAULT:
        return stored
    if settings.BOARD_READING:
        return EVERYBODY
    return MEMBERS if settings.PUBLIC_URL else stored


def scope(audience: str) -> Scope:
    return Scope(policy(), audience, of_articles)  # A Scope tells which boards and articles this audience may read.


def of_article(article: Article) -> str:
    return policy().audience_of_board(article.board_id)


def of_articles(article_ids: Collection[int]) -> dict[int, str]:
    """Return the audience of each article by its id, including deleted ones. Unknown ids are left out."""
    ids = list(article_ids)
    sql = f"""SELECT id, board_id FROM article_tombstone WHERE id IN ({places(ids)})
        UNION ALL SELECT id, board_id FROM article WHERE id IN ({places(ids)})"""  # noqa: S608 - only %s placeholders
    article_boards = rows(sql, *ids, *ids)
    current_policy = policy()
    return {article_id: current_policy.audience_of_board(board_id) for article_id, board_id in article_boards}


def require_readable(article: Article, reader: "Caller") -> None:
    """Raise NotFound, as for an article that does not exist, if its board is closed to the reader."""
    if not scope(audience_of(reader)).may_read_board(article.board_id):
        raise NotFound(f"article not found: {article.id}")


def site_set(reading: str, *, by: "Caller") -> None:
    """Set who may read the site. Raises PermissionDenied unless the caller is staff, and FieldConflict if it is fixed."""
    if not by.is_staff:
        raise PermissionDenied("only staff may change who reads the site")
    if is_site_fixed() and reading != MEMBERS:
        raise FieldConflict("site", "BOARD_READING=members is set; first restart the board without it", "fixed")
    with unit_of_work():
        prepare_for(reading)
        revise(reading=reading, origin=Origin.CHOSEN)


def store_environment() -> None:
    """Store the audience that the environment gives the site, so that a start without its variables publishes nothing."""
    site = Site.objects.first() or Site()
    if site.origin == Origin.INHERITED and site.reading == EVERYBODY and not settings.PUBLIC_URL:
        # An open local board of an earlier release is a trial, which must close if it becomes public.
        Site.objects.filter(origin=Origin.INHERITED, reading=EVERYBODY).update(origin=Origin.DEFAULT)
        site.refresh_from_db()
    if _site_audience(site.reading, site.origin) == site.reading:
        return
    with unit_of_work():
        site = Site.objects.select_for_update().first() or Site()  # Staff may have chosen meanwhile.
        origin = Origin.CHOSEN if is_site_fixed() else site.origin
        revise(reading=_site_audience(site.reading, site.origin), origin=origin)


def prepare_for(reading: str) -> None:
    """Call this before storing the audience `reading`. If it is the site's first restriction, tell Valkey now, or else raise.

    While this service is down, the other services show everything as long as Valkey says that all is public. So Valkey must learn
    of the restriction before the commit. `mode` reads READING_CHECKS, whose value "off" disables all checks in tests.
    """
    if reading == EVERYBODY or not mode.is_checking() or not policy().is_public:
        return
    if not announce_closing():
        raise Unavailable("nothing was made private, because Valkey cannot tell the other services; try again when it is back")


def revise(**changes: str) -> None:
    """Give the policy a new revision, as the last step of a transaction, and announce it after the commit."""
    # The revision is random, because a counter would repeat its numbers after a backup is restored.
    Site.objects.update_or_create(id=SITE_ID, defaults={"revision": secrets.token_hex(8), **changes})
    new_policy = policy()
    if not new_policy.is_public:
        # Announce "private" now, with a dummy policy. Otherwise a crash right after the commit could leave "public" in Valkey.
        announce(Policy(MEMBERS))
    transaction.on_commit(lambda: announce(new_policy))
    transaction.on_commit(lambda: change_notes.invalidate(change_feed.EVERYTHING))  # Any cached response may be private now.
