"""Tells sweeps and purges whose files and names they must spare, although no text seems to need them."""

from django.db.models import Q

from board_web.club.importing.models import Author, Entry


def is_held(user_id: int) -> bool:
    """Return whether an import or a hand-over that concerns this member or imported author is unfinished.

    There is no time limit, because either may be continued after any pause.
    """
    authors = Author.objects.filter(Q(pk=user_id) | Q(member_id=user_id))
    if authors.filter(Q(is_importing=True) | Q(due_at__isnull=False)).exists():
        return True
    # An entry does not name its author, so an unfinished one holds them all.
    return authors.filter(pk=user_id).exists() and has_unfinished_entries()


def has_unfinished_entries() -> bool:
    """Only the latest import counts. One that was abandoned earlier stores its authors and files again if it is repeated."""
    return Entry.objects.filter(state="sending").exists()
