"""Models for accounts, former names, profiles, tokens, deleted accounts, sign-up, invitations and rate limits."""

from typing import Any, ClassVar

from board_rules.decisions.models import REASON_MAX
from django.contrib.auth.base_user import AbstractBaseUser, BaseUserManager
from django.db import models
from django.utils import timezone
from django.utils.crypto import salted_hmac
from servicekit.envelope import format_time

from board_web.accounts.name_keys import KEY_MAX, fold
from board_web.accounts.names import NAME_MAX
from board_web.base.fast_rows import instance_by_pk

NOTE_MAX = 60
INVITATION_MESSAGE_MAX = 2000
ABOUT_MAX = 300
APP_NAME_MAX = 60
EMAIL_MAX = 254  # RFC 5321.
_IMPORTED_PREFIX = "#"  # It begins the `folded_name` of an imported author, and no valid name.


class UserManager(BaseUserManager["User"]):
    """Finds a user by name, ignoring case and character width. It omits the rows that stand in for imported authors."""

    def get_queryset(self) -> "models.QuerySet[User]":
        return super().get_queryset().exclude(folded_name__startswith=_IMPORTED_PREFIX)

    def by_id(self, user_id: int) -> "User | None":
        """Return a user without building a query in the ORM, which would take a sixth of a member's request."""
        user = instance_by_pk(self.model, user_id)
        return None if user is None or user.folded_name.startswith(_IMPORTED_PREFIX) else user

    def get(self, *args: Any, **lookups: Any) -> "User":
        """Answer `get(pk=…)`, with which Django loads the user of each session, through `by_id`."""
        if args or lookups.keys() != {"pk"}:
            return super().get(*args, **lookups)
        user = self.by_id(lookups["pk"])
        if user is None:
            raise self.model.DoesNotExist
        return user

    def get_by_natural_key(self, username: str | None) -> "User":
        return self.get(folded_name=fold(username or ""))


class User(AbstractBaseUser):
    """An account. Its snowflake (time-based) id cannot collide with the author ids of posts that predate accounts."""

    id = models.BigIntegerField(primary_key=True)
    name = models.CharField(max_length=NAME_MAX)
    # `name_keys.fold(name)`: the name normalized for case and width.
    folded_name = models.CharField(max_length=NAME_MAX, unique=True)
    # `name_keys.skeleton(name)`: equal for look-alike names. None if another account already had the same skeleton.
    skeleton = models.CharField(max_length=KEY_MAX, unique=True, null=True)
    # `name_keys.plain(name)`: the name without accents. Empty in the row of an imported author.
    plain_name = models.CharField(max_length=KEY_MAX, default="", db_default="", db_index=True)
    # Optional, for logging in and for mail. It is never shown to others or put into an event.
    email = models.CharField(max_length=EMAIL_MAX, default="", db_default="")
    is_staff = models.BooleanField(default=False)
    created_at = models.DateTimeField()
    version = models.PositiveBigIntegerField(default=1)  # Grows with each change, and is sent in the account's Kafka events.
    # When the latest suspension began. It is kept after the suspension is lifted, because the session hash includes it.
    suspended_at = models.DateTimeField(null=True)
    # Empty unless there is a suspension. A suspension without an end is permanent.
    suspended_reason = models.CharField(max_length=REASON_MAX, default="", db_default="")
    suspended_until = models.DateTimeField(null=True)
    # Every token carries this number. Incrementing it revokes them; see `revoking`.
    token_generation = models.PositiveIntegerField(default=0, db_default=0)
    session_generation = models.PositiveIntegerField(default=0, db_default=0)  # Incrementing it ends the sessions.
    # True from sign-up until staff approve the account, if the board requires approval.
    is_waiting = models.BooleanField(default=False, db_default=False)
    # The note of the invitation that this person used, which tells staff who they are.
    invitation_note = models.CharField(max_length=NOTE_MAX, default="", db_default="")
    renamed_at = models.DateTimeField(null=True)  # When the name was last changed, by anybody.
    # True from a change of the name by staff until the member dismisses the notice about it.
    has_name_notice = models.BooleanField(default=False, db_default=False)
    last_login = None  # Disabled, so that logging in does not write to this table.

    USERNAME_FIELD = "folded_name"
    objects: ClassVar[UserManager] = UserManager()

    class Meta:
        db_table = "account"

    @property
    def is_suspended(self) -> bool:
        return bool(self.suspended_reason) and (self.suspended_until is None or timezone.now() < self.suspended_until)

    @property
    def is_active(self) -> bool:  # type: ignore[override]
        """Django treats the sessions of inactive users as anonymous."""
        return not (self.is_suspended or self.is_waiting)

    def suspension(self) -> str:
        """Describe the suspension in English, for the API and the command line."""
        end = "for good" if self.suspended_until is None else f"until {format_time(self.suspended_until)}"
        return f"suspended {end}: {self.suspended_reason}"

    def get_session_auth_hash(self) -> str:
        """Django ends a session when this hash changes. Here a suspension changes it too, like a new password."""
        of_password = super().get_session_auth_hash()
        if self.session_generation:
            of_password = salted_hmac(of_password, str(self.session_generation), algorithm="sha256").hexdigest()
        if self.suspended_at is None:
            return of_password
        return salted_hmac(of_password, str(self.suspended_at.timestamp()), algorithm="sha256").hexdigest()


class FormerName(models.Model):
    """A name that an account had before, with the keys by which look-alikes are found, as in `User`. See `former_names`."""

    user = models.ForeignKey(User, on_delete=models.CASCADE, related_name="former_names")
    name = models.CharField(max_length=NAME_MAX)
    folded_name = models.CharField(max_length=KEY_MAX, db_index=True)
    skeleton = models.CharField(max_length=KEY_MAX, db_index=True)
    plain_name = models.CharField(max_length=KEY_MAX, db_index=True)
    reserved_until = models.DateTimeField()

    class Meta:
        db_table = "account_former_name"


class PastName(models.Model):
    """A period in which an account had an earlier name. See `past_names`."""

    user = models.ForeignKey(User, on_delete=models.CASCADE, related_name="past_names")
    name_hash = models.CharField(max_length=64, db_index=True)
    since = models.DateTimeField()
    until = models.DateTimeField()

    class Meta:
        db_table = "account_past_name"


class SecondFactor(models.Model):
    """An account's second factor, which is on while this row exists."""

    user = models.OneToOneField(User, primary_key=True, on_delete=models.CASCADE)
    secret = models.TextField()  # The TOTP key, encrypted with Fernet.
    last_step = models.BigIntegerField()  # The time step of the last accepted code. Only later codes are accepted.
    recovery_hashes = models.TextField()  # The SHA-256 of each unused recovery code, separated by spaces.
    may_download = models.BooleanField(default=False)  # Whether the operator lets this account download backups.

    class Meta:
        db_table = "account_second_factor"


class RefreshToken(models.Model):
    """An app that stays logged in to an account. See `refresh_tokens`."""

    user = models.ForeignKey(User, on_delete=models.CASCADE, related_name="refresh_tokens")
    digest = models.CharField(max_length=64, unique=True)  # The token's HMAC-SHA-256. The token itself is not stored.
    generation = models.PositiveIntegerField()  # The token is valid only while this is the user's `token_generation`.
    app_name = models.CharField(max_length=APP_NAME_MAX)
    created_at = models.DateTimeField()
    last_used_at = models.DateTimeField()
    rotation = models.PositiveIntegerField(db_default=0)  # The number of the newest token, if the app's tokens rotate.

    class Meta:
        db_table = "account_refresh_token"


class Profile(models.Model):
    """A member's description and picture. They are separate from `User`, which every request loads."""

    user = models.OneToOneField(User, primary_key=True, on_delete=models.CASCADE)
    about = models.CharField(max_length=ABOUT_MAX, default="")
    # A small WebP file. It is stored in the row so that it is backed up and erased with the account (ADR 0101).
    picture = models.BinaryField(default=b"")
    # Part of the picture's URL, so that browsers notice a new picture. Empty if there is none.
    picture_hash = models.CharField(max_length=16, default="")

    class Meta:
        db_table = "account_profile"


class Revocation(models.Model):
    """The user's tokens below `generation` are revoked. There is no foreign key, because tokens outlive the account."""

    user_id = models.BigIntegerField(primary_key=True)
    generation = models.PositiveIntegerField()
    revoked_at = models.DateTimeField()

    class Meta:
        db_table = "account_revocation"


class Departure(models.Model):
    """Marks a deleted account, so that pages can show "former member" and the worker can remove the user's texts."""

    user_id = models.BigIntegerField(primary_key=True)
    left_at = models.DateTimeField()
    # Whether the worker has removed all posts, comments and likes at least once.
    is_done = models.BooleanField(default=False)
    # When the worker next removes what this user wrote, or None after its last pass.
    due_at = models.DateTimeField(null=True, db_index=True)

    class Meta:
        db_table = "account_departure"


class SignUpMode(models.Model):
    """Who may sign up, as set by staff or the operator. There is at most one row."""

    only = models.PositiveSmallIntegerField(primary_key=True, default=1)
    mode = models.CharField(max_length=20)  # "open", "invitation" or "closed".
    # The environment variable BOARD_SIGN_UP at the last start. It sets `mode` only when it changes.
    variable = models.CharField(max_length=20, default="")
    needs_approval = models.BooleanField(default=False, db_default=False)
    # Whether somebody has explicitly chosen `mode`. Otherwise open sign-up ends when the site closes.
    is_chosen = models.BooleanField(default=False, db_default=False)
    # Whether `mode` dates from a release before 2.0, and nobody has chosen since. A public address then leaves it as it is.
    is_inherited = models.BooleanField(default=False, db_default=False)
    # Whether the set-up has made an open forum. A public address then leaves sign-up open, but closing the site ends it.
    is_open_forum = models.BooleanField(default=False, db_default=False)

    class Meta:
        db_table = "account_sign_up_mode"


class Delivery(models.TextChoices):
    """How a personal invitation reaches its person: as a link that staff pass on, or as a mail in one of four states."""

    LINK, WAITING, SENDING, SENT, FAILED = "link", "waiting", "sending", "sent", "failed"


class Invitation(models.Model):
    """An invitation link with uses left. Only the SHA-256 of its code is stored."""

    digest = models.CharField(max_length=64, unique=True)
    note = models.CharField(max_length=NOTE_MAX)  # For staff to tell their invitations apart.
    uses_left = models.PositiveIntegerField(default=1, db_default=1)
    makes_staff = models.BooleanField(default=False)  # Only the operator can create such invitations.
    created_by = models.ForeignKey(User, null=True, on_delete=models.CASCADE)  # None if made on the command line.
    expires_at = models.DateTimeField()
    # These are empty unless the invitation is personal, from a member list. Its note is then the person's name.
    delivery = models.CharField(max_length=8, default="", db_default="")  # A `Delivery`.
    email = models.CharField(max_length=EMAIL_MAX, default="", db_default="")
    language = models.CharField(max_length=16, default="", db_default="")
    message = models.TextField(default="", db_default="")  # What its creator adds to the mail, as plain text.
    due_at = models.DateTimeField(null=True)  # When a deferred mail is tried again, or one that is being sent counts as failed.
    failure = models.TextField(null=True)  # Why the mail was deferred, if the operator has to know.

    class Meta:
        db_table = "account_invitation"


class FirstStaff(models.Model):
    """The user who became staff by signing up first. The single row decides between two concurrent sign-ups."""

    only = models.PositiveSmallIntegerField(primary_key=True, default=1)
    # The row outlives the account, or else the next visitor would count as the first.
    user = models.OneToOneField(User, null=True, on_delete=models.SET_NULL)

    class Meta:
        db_table = "account_first_staff"


class SetUp(models.Model):
    """The link that creates the first staff account (`set_up`). There is one row at most."""

    only = models.PositiveSmallIntegerField(primary_key=True, default=1)
    # The SHA-256 of the key in the newest link, and when that link expires.
    digest = models.CharField(max_length=64)
    expires_at = models.DateTimeField()

    class Meta:
        db_table = "account_set_up"


class Attempts(models.Model):
    """A rate limit counter: the attempts of one `subject`, such as a name or a network, in the window until `ends_at`."""

    subject = models.CharField(max_length=100, primary_key=True)
    count = models.PositiveIntegerField()
    ends_at = models.DateTimeField(db_index=True)

    class Meta:
        db_table = "account_attempts"
