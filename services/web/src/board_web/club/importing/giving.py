"""Staff's decisions about who has an imported author's texts. Each is one transaction with its entry in the moderation log.

The entry names the member and not the author, because the log is public and outlasts an erasure. Both functions raise
PermissionDenied unless `by` is staff, and NotFound if the author or the member has changed since the caller read them.
"""

from servicekit.rest.problems import NotFound

from board_web.accounts import standing
from board_web.accounts.models import User
from board_web.club.importing import claims
from board_web.club.importing.models import Author


def give(author: Author, member: User, *, by: User) -> None:
    """Start the hand-over of an unclaimed author's texts to an approved member, whatever their addresses are."""
    decision = standing.draft("give_texts", member, by, "")
    with standing.deciding(member, by):
        if not Author.objects.select_for_update().filter(pk=author.pk, member_id=None).exists():
            raise NotFound(f"imported author not found: {author.pk}")
        claims.assign(author, member)
        decision.save(force_insert=True)


def take_back(author: Author, member: User, *, by: User) -> None:
    """End a member's claim, unless its hand-over still runs.

    The texts return when the import is repeated, because only the archive says which of the member's texts were this author's.
    """
    decision = standing.draft("take_back_texts", member, by, "")
    with standing.deciding(member, by):
        claimed = Author.objects.filter(pk=author.pk, member_id=member.id, due_at=None)
        if not claimed.update(member_id=None, was_taken_back=True):
            raise NotFound(f"imported author not found: {author.pk}")
        decision.save(force_insert=True)
