"""Erases imported authors: one with all texts when staff ask for it, and in each purge the names of those without a text."""

from datetime import datetime

from servicekit.outbox.publishing import now, publish, unit_of_work
from servicekit.rest.problems import NotFound, Unavailable
from servicekit.upkeep.erasing.waiting import NotErased

from board_web.accounts import events, selectors, standing
from board_web.accounts.models import Departure, User
from board_web.base import cache_invalidation
from board_web.club.importing import holds
from board_web.club.importing.authors import Identity
from board_web.club.importing.models import Author, ErasedAuthor
from board_web.forum.pictures import removing
from board_web.shared.clients.http import Refused


def author_erase(author: Author, *, by: User, reason: str) -> None:
    """Delete an author. The worker then removes the texts and files, as it does for a deleted account.

    Raises NotFound if the author is gone or has become a member's, and PermissionDenied unless `by` is staff.
    """
    decision = standing.draft("delete_account", author.user, by, reason)
    identity = Identity.of_author(author)
    with standing.deciding(by, by):
        if not Author.objects.select_for_update().filter(pk=author.pk, member_id=None).exists():
            raise NotFound(f"imported author not found: {author.pk}")
        decision.save(force_insert=True)
        ErasedAuthor.objects.get_or_create(key=identity.key, address_key=identity.address_key)
        Departure.objects.create(user_id=author.pk, left_at=now(), due_at=now())
        publish(events.deleted(author.pk, author.user.version + 1))
        User._base_manager.filter(id=author.pk).delete()  # This cascades to the name and to the files' rows.
    selectors.forget_names()
    cache_invalidation.announce()


def erase_unused(began: datetime) -> None:
    """Purge hook: delete the unclaimed authors whose last text is gone. Raises NotErased if a service fails."""
    # An author who was taken back has no texts until the import is repeated, and that import needs the row.
    for author in Author.objects.filter(member_id=None, is_importing=False, was_taken_back=False).select_related("user"):
        try:
            if removing.has_no_texts(author.user):
                _delete_if_unchanged(author)
        except (Refused, Unavailable) as error:
            raise NotErased(f"the names of imported authors without texts were not removed: {error}") from error


def _delete_if_unchanged(author: Author) -> None:
    """The nameless `User` row stays, because the sweep removes only the files of owners whom it knows."""
    with unit_of_work():
        unchanged = Author.objects.filter(pk=author.pk, member_id=None, user__version=author.user.version)
        if unchanged.select_for_update().exists() and not holds.is_held(author.pk):
            unchanged.delete()
