"""The business logic of accounts, independent of HTTP: signing up, logging in, and changing passwords and addresses.

`admission` is the sign-up policy, `standing` changes staff rights and suspensions, and `unit_of_work` is a transaction in which
`publish` adds Kafka events to the outbox.
"""

import logging
from contextlib import suppress

from django.contrib.auth.backends import AllowAllUsersModelBackend
from django.contrib.auth.password_validation import validate_password
from django.core.exceptions import ValidationError
from django.db import IntegrityError
from servicekit.db import advisory_locks
from servicekit.ids.generator import next_id
from servicekit.outbox.publishing import now, publish, unit_of_work
from servicekit.rest.problems import FieldConflict, FieldForbidden

from board_web.accounts import admission, events, former_names, limits, second_factor, selectors, set_up, standing
from board_web.accounts.models import FirstStaff, Invitation, User
from board_web.accounts.name_keys import fold, look_alike, plain, skeleton
from board_web.accounts.names import parse_name
from board_web.accounts.reserved_names import is_reserved

log = logging.getLogger(__name__)
PASSWORD_MAX = 128  # Bounds the time for hashing.
SAMPLE_NAMES_MAX = 99
# A family may share an e-mail address. Each account that is tried costs one password hash.
ACCOUNTS_PER_EMAIL = 5
ACCOUNTS_PER_FORMER_NAME = 3


class WrongPassword(Exception):
    """The user is unknown or the password is wrong. Callers deliberately cannot tell which."""


class Suspended(WrongPassword):
    """The password is right, but the account is suspended. As a WrongPassword, it makes every caller refuse the log-in."""

    def __init__(self, user: User) -> None:
        self.reason, self.until = user.suspended_reason, user.suspended_until
        super().__init__(f"the account is {user.suspension()}")


class Waiting(WrongPassword):
    """The password is right, but staff have not approved the account yet."""


def lock_names() -> None:
    """Let one transaction at a time check and take a name. No unique index can span the present and the former names."""
    advisory_locks.lock(["account names"])


def check_new_name(name: str, owner: User | None = None) -> None:
    """Raise BadInput if the name is invalid, reserved or taken. The present and former names of `owner` count as free."""
    if is_reserved(name):
        raise FieldForbidden("name", f"{name} is reserved for staff", "name_reserved")
    _require_free_name(name, owner)


def _require_free_name(name: str, owner: User | None = None) -> str:
    """Return the normalized name. Raises BadInput if it is invalid, taken, or looks like a name that is taken."""
    display_name = parse_name(name)
    if selectors.user_by_name(display_name) not in (None, owner):
        raise _taken(display_name)
    for other_name in selectors.names_near(display_name):
        is_own = owner is not None and other_name == owner.name
        if not is_own and look_alike(display_name, other_name):
            raise FieldConflict("name", f"{display_name} looks like {other_name}, which is taken", "name_similar")
    for former in former_names.reserved_near(display_name):
        if former.user != owner and look_alike(display_name, former.name):
            raise FieldConflict("name", f"{display_name} is reserved, because a member had such a name recently", "name_taken")
    return display_name


def sign_up(
    *, name: str, password: str, address: str, first_is_staff: bool = False, invitation: str = "", email: str = ""
) -> User:
    """Create the account of a visitor who signs up from the IP `address`. With `first_is_staff`, the first one becomes staff.

    Raises admission.NotAdmitted if the visitor may not sign up, BadInput for a bad name, ValidationError for a weak password, and
    limits.TooMany at a rate limit.
    """
    valid_invitation = admission.admit(invitation)
    check_new_name(name)
    limits.count_sign_up(address)
    makes_staff = valid_invitation is not None and valid_invitation.makes_staff
    is_waiting = admission.needs_approval() and not makes_staff
    user = account_create(name=name, password=password, invitation=valid_invitation, email=email, is_waiting=is_waiting)
    if makes_staff:
        standing.set_staff(user, True, by=None)
    elif first_is_staff:
        _make_staff_if_first(user)
    if user.is_waiting:
        standing.applied.send(User, user=user)  # A Django signal: the account is waiting for approval.
    return user


def _make_staff_if_first(user: User) -> None:
    """Make the user staff, unless staff with a password exist or another sign-up has taken the single `FirstStaff` row."""
    with suppress(IntegrityError), unit_of_work():
        if set_up.has_staff():
            return
        FirstStaff.objects.create(user=user)
        user.is_staff, user.is_waiting = True, False
        user.save(update_fields=["is_staff", "is_waiting"])
        log.info("user %d signed up first, and is staff", user.id)


def account_create(
    *,
    name: str,
    password: str | None,
    is_staff: bool = False,
    invitation: Invitation | None = None,
    email: str = "",
    is_waiting: bool = False,
    set_up_digest: str | None = None,
) -> User:
    """Create an account. Without a password nobody can log in to it. `set_up_digest` is the hash of a first-staff link's key.

    Raises BadInput for a bad name, ValidationError for a weak password, and set_up.InvalidLink if `set_up_digest` is not valid.
    """
    name = _require_free_name(name)
    user = User(id=next_id(), name=name, folded_name=fold(name), skeleton=skeleton(name), is_staff=is_staff, created_at=now())
    user.plain_name = plain(name)
    user.email, user.is_waiting = email, is_waiting
    user.invitation_note = invitation.note if invitation else ""
    if password is not None:
        check_password_rules(password, user)
    user.set_password(password)
    try:
        with unit_of_work():
            lock_names()
            _require_free_name(name)  # Names may have changed while the password was hashed.
            if invitation is not None:
                admission.use_up(invitation)
            if set_up_digest is not None:
                set_up.use_up(set_up_digest)
            user.save(force_insert=True)
            publish(events.created(user), time=user.created_at)
    except IntegrityError:
        _require_free_name(name)  # If the name is still free, another constraint has failed.
        raise
    selectors.forget_names()  # Clears this process's cache of names.
    return user


def _taken(name: str) -> FieldConflict:
    return FieldConflict("name", f"{name} is taken", "name_taken")


def check_password_rules(password: str, user: User) -> None:
    """Raise ValidationError, with Django's codes and translated messages, if the password breaks a rule."""
    if len(password) > PASSWORD_MAX:
        raise ValidationError(f"at most {PASSWORD_MAX} characters", "password_too_long")
    validate_password(password, user)


def log_in(*, name: str, password: str, address: str, code: str = "") -> User:
    """Return the user with this password and this name or e-mail address.

    Raises WrongPassword or one of its subclasses if the log-in is refused, second_factor.WrongCode, or limits.TooMany.
    """
    owners = User.objects.filter(email__iexact=name.strip()) if "@" in name else User.objects.none()
    owner_names = owners.order_by("id").values_list("name", flat=True)[:ACCOUNTS_PER_EMAIL]
    refusal: Exception = WrongPassword()
    # The rate limit counts by account name, so an attacker gains no guesses by using the e-mail address or another spelling.
    for account_name in owner_names or _account_names(name):
        try:
            if (user := _authenticate(account_name, password, address)) is not None:
                second_factor.verify(user, code)
                return user
        except limits.TooMany as error:  # Another account with this address may still accept the password.
            refusal = error
    raise refusal


def _account_names(typed: str) -> list[str]:
    """Return the names of the accounts that have or had the typed name. If there are none, return only `typed`."""
    name = _account_name(typed)
    renamed = list(former_names.accounts_for_log_in(typed)[:ACCOUNTS_PER_FORMER_NAME])
    if not renamed:
        return [name]
    holder = selectors.user_by_name(name)
    accounts = renamed if holder is None or holder in renamed else [holder, *renamed]
    return [account.name for account in accounts]


def _account_name(typed: str) -> str:
    """Return `typed` if it names an account, or else the only similar name. If there is none or several, return `typed`."""
    if selectors.user_by_name(typed) is not None:
        return typed
    similar_names = selectors.names_near(typed)
    return similar_names[0] if len(similar_names) == 1 else typed


def _authenticate(name: str, password: str, address: str) -> User | None:
    attempt = limits.begin_log_in(name, address)
    # Django's default backend would not distinguish a suspended account from a wrong password.
    backend = AllowAllUsersModelBackend()
    user = backend.authenticate(None, username=name, password=password) if len(password) <= PASSWORD_MAX else None
    if not isinstance(user, User):
        return None
    attempt.succeeded()
    if user.is_suspended:
        raise Suspended(user)
    if user.is_waiting:
        raise Waiting("the account is waiting for approval by staff")
    return user


def confirm_password(user: User, *, password: str, address: str) -> None:
    """Check a logged-in user's password, which counts as a log-in attempt. Raises WrongPassword or limits.TooMany."""
    attempt = limits.begin_log_in(user.name, address)
    if not user.check_password(password):
        raise WrongPassword
    attempt.succeeded()


def password_change(user: User, *, password: str, new_password: str, address: str) -> None:
    """Change the password and revoke the user's tokens. Raises WrongPassword, limits.TooMany or ValidationError."""
    confirm_password(user, password=password, address=address)
    check_password_rules(new_password, user)
    user.set_password(new_password)
    with unit_of_work():
        user.save(update_fields=["password"])
        standing.revoke_tokens(user)


def email_change(user: User, email: str) -> None:
    """Set the e-mail address, or remove it if `email` is empty. Raises NotFound if the account is deleted.

    The event does not contain the address. It only tells `manage.py purge` that there is an old one to erase from disk.
    """
    with standing.deciding(user, by=None):  # Opens a transaction, and locks and reloads the account.
        if user.email != email:
            user.email, user.version = email, user.version + 1
            user.save(update_fields=["email", "version"])
            publish(events.updated(user))


class NotOurs(Exception):
    """The account has a password, so it may belong to a stranger who signed up with that name."""


def sample_account_ensure(*, name: str, is_staff: bool) -> User:
    """Get or create a passwordless account for sample data: `mina`, or `mina_2` if a member has that name."""
    for spelling in (name, *(f"{name}_{number}" for number in range(2, SAMPLE_NAMES_MAX + 1))):
        user = User.objects.filter(folded_name=fold(spelling)).first()
        if user is None or not user.has_usable_password():
            with suppress(FieldConflict):  # A member's name looks like this spelling, so try the next one.
                return account_ensure(name=spelling, is_staff=is_staff)
    raise FieldConflict("name", f"members have this name, and all up to {name}_{SAMPLE_NAMES_MAX}", "name_taken")


def account_ensure(*, name: str, is_staff: bool, is_known: bool = False) -> User:
    """Get the account with this name or create it without a password, and make it staff if `is_staff`.

    Raises BadInput for a bad name, and NotOurs if an account with a password would become staff, unless `is_known` confirms that.
    """
    user = User.objects.filter(folded_name=fold(name)).first()
    if user is None:
        return account_create(name=name, password=None, is_staff=is_staff)
    if is_staff and not user.is_staff:
        if user.has_usable_password() and not is_known:
            raise NotOurs
        standing.set_staff(user, True, by=None)
    return user
