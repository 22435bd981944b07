"""The sign-up policy (open, by invitation or closed), and invitations.

An invitation is a link that a limited number of people can use. The operator (who runs the server) can invite staff even while
sign-up is closed, so that a board can be closed from the start. `SignUpMode` has a single row, whose key is `only=1`.
"""

import re
import secrets
from datetime import timedelta
from typing import Any

from board_rules.reading import lease
from board_rules.reading.policy import EVERYBODY
from django.conf import settings
from django.db import transaction
from django.db.models import F, QuerySet
from django.urls import reverse
from servicekit.outbox.publishing import now, publish, unit_of_work
from servicekit.rest.problems import BadInput, FieldForbidden, Unavailable

from board_web.accounts import events
from board_web.accounts.models import NOTE_MAX, Invitation, SignUpMode, User
from board_web.accounts.set_up import digest_of
from board_web.base import cache_invalidation

OPEN, BY_INVITATION, CLOSED = MODES = ("open", "invitation", "closed")
DAYS_DEFAULT = 7
DAYS_MAX = 90
PERSONAL_LIFETIME = timedelta(days=30)  # The text of the mail repeats this.
INVITATIONS_MAX = 500
USES_MAX = 1000
CODE_BYTES = 16
# Also finds the code in a whole link, or before a full stop that a mail program took for part of the link.
_CODE = re.compile(f"[0-9a-f]{{{2 * CODE_BYTES}}}")
_last_mode = OPEN  # The mode that `stored` has last found in this process.
_CHOSEN = {"is_chosen": True, "is_inherited": False}


class NotAdmitted(FieldForbidden):
    """The visitor may not sign up. `code` is sign_up_closed, invitation_required or invitation_invalid."""

    def __init__(self, problem: str, code: str) -> None:
        super().__init__("invitation", problem, code)


def stored() -> SignUpMode:
    """Return the stored settings, or the defaults. `mode` says what is in force."""
    global _last_mode  # noqa: PLW0603 - a cache for `is_offered`, which must not query the database
    row = SignUpMode.objects.first() or SignUpMode(mode=OPEN)
    _last_mode = row.mode
    return row


def mode() -> str:
    """Return who may sign up. While it is unknown whether the site is closed, this is the stored mode, and `admit` refuses."""
    row = stored()
    try:
        return _mode_in_force(row)
    except Unavailable:
        return row.mode


def _mode_in_force(row: SignUpMode) -> str:
    """A site for members has open sign-up only by choice. Raises Unavailable if that matters and its audience is unknown.

    The audience is looked up each time, because the article service can change it without this service.
    """
    if row.mode != OPEN or row.is_chosen:
        return row.mode
    policy = lease.scope(EVERYBODY).policy
    was_so_before_upgrade = row.is_inherited and policy.site_is_inherited
    return OPEN if policy.site == EVERYBODY or was_so_before_upgrade else BY_INVITATION


def is_offered() -> bool:
    """Return whether pages link to sign-up, without a query."""
    return _last_mode != CLOSED


def set_mode(chosen: str) -> None:
    """Store an explicit choice, which a form that was saved with its preselected mode is not."""
    if chosen not in MODES:
        raise BadInput("mode", f"one of {', '.join(MODES)} is needed")
    with unit_of_work():
        SignUpMode.objects.update_or_create(only=1, defaults={"mode": chosen, **_CHOSEN})
        _refresh_copies()


def open_with_the_site() -> None:
    """Let anybody sign up for as long as everybody may read the site."""
    with unit_of_work():
        fields = {"mode": OPEN, "is_open_forum": True, "is_chosen": False, "is_inherited": False}
        SignUpMode.objects.update_or_create(only=1, defaults=fields)
        _refresh_copies()


def _refresh_copies() -> None:
    """After the commit, refresh the cache of `is_offered` in all processes."""
    transaction.on_commit(stored)
    cache_invalidation.announce()


def end_open_sign_up() -> None:
    """Require invitations, unless somebody has explicitly chosen open sign-up."""
    with unit_of_work():
        SignUpMode.objects.get_or_create(only=1, defaults={"mode": OPEN})
        SignUpMode.objects.filter(mode=OPEN, is_chosen=False).update(mode=BY_INVITATION, is_inherited=False)


def has_open_question() -> bool:
    """Return whether strangers can join and read as they could before 2.0, and staff have not yet said if they may."""
    return SignUpMode.objects.filter(is_inherited=True, mode=OPEN, needs_approval=False).exists() and mode() == OPEN


def needs_approval() -> bool:
    """Return whether new accounts have to wait for approval by staff."""
    return SignUpMode.objects.filter(needs_approval=True).exists()


def set_approval(is_needed: bool) -> None:
    """Turn approval on or off. Turning it off does not approve the accounts that are already waiting."""
    chosen = {"needs_approval": is_needed}
    with unit_of_work():
        SignUpMode.objects.update_or_create(only=1, defaults=chosen, create_defaults={"mode": OPEN, **chosen})


def take_variable(*, apps: Any = None, **signal: Any) -> None:
    """Apply BOARD_SIGN_UP (settings.SIGN_UP) and BOARD_PUBLIC_URL. This is a post_migrate handler, run at every start.

    BOARD_SIGN_UP sets the mode only if it differs from its value at the last start, so it does not undo a later choice by staff.
    """
    if apps is not None and not any(
        model._meta.db_table == SignUpMode._meta.db_table and hasattr(model, "is_chosen") for model in apps.get_models()
    ):
        return  # `migrate` stopped at an earlier migration, so the table lacks columns.
    if not settings.SIGN_UP:
        SignUpMode.objects.update(variable="")
    elif not SignUpMode.objects.filter(variable=settings.SIGN_UP).exists():
        SignUpMode.objects.update_or_create(only=1, defaults={"mode": settings.SIGN_UP, "variable": settings.SIGN_UP, **_CHOSEN})
    row = stored()
    if settings.PUBLIC_URL and not (row.is_inherited or row.is_open_forum):
        end_open_sign_up()


def invite(*, by: User | None, days: int = DAYS_DEFAULT, note: str = "", makes_staff: bool = False, uses: int = 1) -> str:
    """Create an invitation and return its link's path, of which only a hash is stored. `by` is None for the operator.

    Raises BadInput if an argument is out of range, or too many invitations are unused.
    """
    if not 1 <= days <= DAYS_MAX:
        raise BadInput("days", f"1 to {DAYS_MAX} days are allowed")
    if not 1 <= uses <= USES_MAX:
        raise BadInput("uses", f"1 to {USES_MAX} people are allowed")
    if makes_staff and uses > 1:
        raise BadInput("uses", "an invitation for staff is for one person; make one for each")
    if len(note) > NOTE_MAX:
        raise BadInput("note", f"at most {NOTE_MAX} characters are allowed")
    note = note.encode(errors="replace").decode()  # A shell may pass bytes that are not valid UTF-8.
    code, end = secrets.token_hex(CODE_BYTES), now() + timedelta(days=days)
    with unit_of_work():
        if unused().filter(delivery="").count() >= INVITATIONS_MAX:
            raise BadInput("days", f"{INVITATIONS_MAX} invitations are unused; revoke some at /mod/sign-up", "too_many")
        Invitation.objects.create(
            digest=digest_of(code), note=note, makes_staff=makes_staff, created_by=by, expires_at=end, uses_left=uses
        )
    return reverse("pages:sign-up", query={"invitation": code})


def replace_code(invitations: QuerySet[Invitation], delivery: str, **changes: object) -> str | None:
    """Give one invitation a new code, which ends its old link. Return the new link's path, or None if no row matches."""
    with unit_of_work():
        count = invitations.update(digest=digest_of(code := secrets.token_hex(CODE_BYTES)), delivery=delivery, **changes)
    return reverse("pages:sign-up", query={"invitation": code}) if count else None


def unused() -> QuerySet[Invitation]:
    """Return the invitations that are still valid, newest first."""
    return Invitation.objects.filter(expires_at__gt=now()).order_by("-id")


def revoke(invitation_id: int) -> None:
    """Delete an invitation, whether or not it is still valid."""
    _delete(Invitation.objects.filter(id=invitation_id))


def delete_expired() -> None:
    """Delete the expired invitations, except any that staff renew meanwhile."""
    expired = Invitation.objects.filter(expires_at__lte=now())
    for invitation_id in list(expired.values_list("id", flat=True)):
        _delete(expired.filter(id=invitation_id))


def _delete(row: QuerySet[Invitation]) -> None:
    """For a personal invitation, an event about its creator tells the purge that there is something to erase."""
    with unit_of_work():
        if creator := User.objects.select_for_update().filter(id__in=row.exclude(delivery="").values("created_by")).first():
            creator.version += 1
            creator.save(update_fields=["version"])
            publish(events.updated(creator))
        row.delete()


def admit(given: str) -> Invitation | None:
    """Check that the visitor may sign up, or raise NotAdmitted. Return their invitation, if any, without using it up.

    Raises Unavailable for a visitor without an invitation, if it is unknown whether the site has been closed.
    """
    code = _CODE.search(given.lower())
    invitation = None if code is None else unused().filter(digest=digest_of(code[0])).first()
    current = mode() if invitation is not None else _mode_in_force(stored())
    if current == CLOSED and not (invitation is not None and invitation.makes_staff):
        raise NotAdmitted("this board takes no new members", "sign_up_closed")
    if current == BY_INVITATION and invitation is None:
        raise _invalid() if given.strip() else NotAdmitted("an invitation is needed; ask the staff", "invitation_required")
    return invitation


def use_up(invitation: Invitation) -> None:
    """Count one use, in the transaction that creates the account. Raises NotAdmitted if none is left.

    The update locks the row, so only one person gets the last use.
    """
    row = Invitation.objects.filter(id=invitation.id)
    if not row.filter(uses_left__gt=0).update(uses_left=F("uses_left") - 1):
        raise _invalid()
    row.filter(uses_left=0).delete()


def _invalid() -> NotAdmitted:
    return NotAdmitted("this invitation has been used, has expired or was revoked; ask for a new one", "invitation_invalid")
