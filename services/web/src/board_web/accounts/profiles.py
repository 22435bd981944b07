"""Changes and clears member profiles. Events never contain a profile; they only tell the purge to erase the old one."""

import hashlib

from servicekit.outbox.publishing import publish

from board_web.accounts import events, selectors, standing
from board_web.accounts.models import Profile, User


def change(user: User, *, about: str, picture: bytes | None) -> None:
    """`picture` is a WebP file, empty to remove it, or None to keep it. Raises NotFound if the account is deleted."""
    with standing.deciding(user, None):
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
    selectors.forget_names()


def clear(user: User, *, by: User | None, reason: str = "") -> None:
    """Remove a profile's text and picture, and log that as a staff decision. Raises the errors of `standing.unsuspend`."""
    decision = standing.draft("clear_profile", user, by, reason)
    with standing.deciding(user, by):
        deleted, _ = Profile.objects.filter(user=user).delete()
        if deleted:
            standing.record(user, decision)
