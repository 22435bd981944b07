"""Changing profiles. No event carries a profile; the account's event only tells the purge that there is an old one to erase."""

import hashlib

from servicekit.outbox.publishing import publish

from board_web.accounts import events, selectors, standing
from board_web.accounts.models import Profile, User


def change(user: User, *, about: str, picture: bytes | None) -> None:
    """`picture` is a WebP file, empty for none, or None to keep the present one. Raises NotFound if the account is gone."""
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
    """Remove a profile's text and picture, as a decision of staff. Raises what `standing.unsuspend` raises."""
    decision = standing.draft("clear_profile", user, by, reason)
    with standing.deciding(user, by):
        deleted, _ = Profile.objects.filter(user=user).delete()
        if deleted:
            standing.record(user, decision)
