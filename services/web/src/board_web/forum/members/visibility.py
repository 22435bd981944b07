"""Decides what a reader may see of a member, on the pages and in the REST API."""

from board_web.accounts.models import Profile, User


def is_visible(person: User, *, to_staff: bool) -> bool:
    """Only staff may know of an account that is waiting for approval."""
    return to_staff or not person.is_waiting


def visible_profile(person: User, *, to_staff: bool) -> Profile | None:
    """Only staff see the profile of a suspended account, which may be the spam that it was suspended for."""
    return getattr(person, "profile", None) if person.is_active or to_staff else None
