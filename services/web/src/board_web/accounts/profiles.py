"""Changes and clears member profiles: a short description and a picture.

Kafka events never contain a profile. They only tell `manage.py purge` that there is an old one to erase from disk.
"""

import hashlib

from servicekit.outbox.publishing import publish

from board_web.accounts import events, selectors, standing
from board_web.accounts.models import Profile, User
from board_web.base import cache_invalidation


def change(user: User, *, about: str, picture: bytes | None) -> None:
    """Save a profile. `picture` is WebP, empty to remove it, or None to keep it. Raises NotFound for a deleted account."""
    with standing.deciding(user, by=None):  # Opens a transaction, and locks and reloads the account.
        profile = Profile.objects.filter(user=user).first() or Profile(user=user)
        if picture is None and about == profile.about:
            return
        profile.about = about
        if picture is not None:
            profile.picture, profile.picture_hash = picture, hashlib.sha256(picture).hexdigest()[:16] if picture else ""
        profile.save()
        user.version += 1
        user.save(update_fields=["version"])
        publish(events.updated(user))
    selectors.forget_names()  # The cache of names also holds the picture's hash.
    cache_invalidation.announce()


def clear(user: User, *, by: User | None, reason: str = "") -> None:
    """Remove a profile as a moderation decision of `by` (None: the command line). Raises the errors that `standing` lists."""
    decision = standing.draft("clear_profile", user, by, reason)  # An unsaved entry of the moderation log.
    with standing.deciding(user, by):
        deleted, _ = Profile.objects.filter(user=user).delete()
        if deleted:
            standing.record(user, decision)  # Saves the entry, and publishes the event.
