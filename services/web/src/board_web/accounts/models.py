"""Rows of people, their revoked tokens and their departures, of who may sign up and who became staff first, and of attempts."""

from typing import ClassVar

from board_rules.decisions.models import REASON_MAX
from django.contrib.auth.base_user import AbstractBaseUser, BaseUserManager
from django.db import models
from django.utils import timezone
from django.utils.crypto import salted_hmac
from servicekit.envelope import format_time

from board_web.accounts.names import KEY_MAX, NAME_MAX, fold

NOTE_MAX = 60
ABOUT_MAX = 300
# RFC 5321.
EMAIL_MAX = 254


class UserManager(BaseUserManager["User"]):
    """Finds people by any spelling of their name."""

    def get_by_natural_key(self, username: str | None) -> "User":
        """Raises User.DoesNotExist if there is no such account."""
        return self.get(folded_name=fold(username or ""))


class User(AbstractBaseUser):
    """Somebody with an account. The id is a snowflake id, so it never meets a writer's id from before there were accounts."""

    id = models.BigIntegerField(primary_key=True)
    name = models.CharField(max_length=NAME_MAX)
    # `name` as `names.fold` gives it.
    folded_name = models.CharField(max_length=NAME_MAX, unique=True)
    # `name` as `names.skeleton` gives it. None where an older account had it before there was this rule.
    skeleton = models.CharField(max_length=KEY_MAX, unique=True, null=True)
    # `name` as `names.plain` gives it. Empty if release 0.12 made the account during a rolling upgrade.
    plain_name = models.CharField(max_length=KEY_MAX, default="", db_default="", db_index=True)
    # Optional, for logging in and for mail: no page shows it to others, and no event has it.
    email = models.CharField(max_length=EMAIL_MAX, default="", db_default="")
    is_staff = models.BooleanField(default=False)
    created_at = models.DateTimeField()
    version = models.PositiveBigIntegerField(default=1)
    # When the latest suspension began. It stays when that is lifted, because sessions depend on it.
    suspended_at = models.DateTimeField(null=True)
    # Empty when there is no suspension, or it was lifted. Without an end it is for good.
    suspended_reason = models.CharField(max_length=REASON_MAX, default="", db_default="")
    suspended_until = models.DateTimeField(null=True)
    # In every token of this person; see `revoking`.
    token_generation = models.PositiveIntegerField(default=0, db_default=0)
    # True from signing up until staff approve, on a board that asks for approval.
    is_waiting = models.BooleanField(default=False, db_default=False)
    # The note of the invitation that this person used, which tells staff who they are.
    invitation_note = models.CharField(max_length=NOTE_MAX, default="", db_default="")
    # Logging in writes no row of this table.
    last_login = None

    USERNAME_FIELD = "folded_name"
    objects: ClassVar[UserManager] = UserManager()

    class Meta:
        db_table = "account"

    @property
    def is_suspended(self) -> bool:
        return bool(self.suspended_reason) and (self.suspended_until is None or timezone.now() < self.suspended_until)

    @property
    def is_active(self) -> bool:  # type: ignore[override]
        """Django takes the sessions of others for those of guests."""
        return not (self.is_suspended or self.is_waiting)

    def suspension(self) -> str:
        """Of a suspended account, for programs and the shell."""
        end = "for good" if self.suspended_until is None else f"until {format_time(self.suspended_until)}"
        return f"suspended {end}: {self.suspended_reason}"

    def get_session_auth_hash(self) -> str:
        """Django ends a session when this has changed: with the password, and here with each suspension."""
        of_password = super().get_session_auth_hash()
        if self.suspended_at is None:
            return of_password
        return salted_hmac(of_password, str(self.suspended_at.timestamp()), algorithm="sha256").hexdigest()


class Profile(models.Model):
    """What a member tells about themselves. It is apart from `User`, which every request loads."""

    user = models.OneToOneField(User, primary_key=True, on_delete=models.CASCADE)
    about = models.CharField(max_length=ABOUT_MAX, default="")
    # A small WebP file. Being in the row, it is backed up and erased with the account (ADR 0101).
    picture = models.BinaryField(default=b"")
    # Part of the picture's address, so that browsers notice a new one. Empty without a picture.
    picture_hash = models.CharField(max_length=16, default="")

    class Meta:
        db_table = "account_profile"


class Revocation(models.Model):
    """This person's tokens below `generation` have ended. No foreign key: tokens outlive a deleted account."""

    user_id = models.BigIntegerField(primary_key=True)
    generation = models.PositiveIntegerField()
    revoked_at = models.DateTimeField()

    class Meta:
        db_table = "account_revocation"


class Departure(models.Model):
    """All that stays of a deleted account: pages know whose writer has left, and the worker whose texts to remove."""

    user_id = models.BigIntegerField(primary_key=True)
    left_at = models.DateTimeField()
    # Whether the worker has been through all posts, comments and likes once.
    is_done = models.BooleanField(default=False)
    # When the account eraser runs next for this person; None after the last time.
    due_at = models.DateTimeField(null=True, db_index=True)

    class Meta:
        db_table = "account_departure"


class SignUpMode(models.Model):
    """Who may sign up, once staff or the operator have chosen. There is one row at most."""

    only = models.PositiveSmallIntegerField(primary_key=True, default=1)
    mode = models.CharField(max_length=20)
    # BOARD_SIGN_UP at the last start.
    variable = models.CharField(max_length=20, default="")
    needs_approval = models.BooleanField(default=False, db_default=False)

    class Meta:
        db_table = "account_sign_up_mode"


class Invitation(models.Model):
    """A link that has not been used up yet. Its code is stored nowhere, only the SHA-256 of it."""

    digest = models.CharField(max_length=64, unique=True)
    # For staff to tell their invitations apart.
    note = models.CharField(max_length=NOTE_MAX)
    uses_left = models.PositiveIntegerField(default=1, db_default=1)
    # Only the operator makes such invitations.
    makes_staff = models.BooleanField(default=False)
    # None for the operator.
    created_by = models.ForeignKey(User, null=True, on_delete=models.CASCADE)
    expires_at = models.DateTimeField()

    class Meta:
        db_table = "account_invitation"


class FirstStaff(models.Model):
    """The person who became staff by signing up first. There is one row at most: of two at the same time, one is first."""

    only = models.PositiveSmallIntegerField(primary_key=True, default=1)
    # The row outlives the account: otherwise the next visitor would be first.
    user = models.OneToOneField(User, null=True, on_delete=models.SET_NULL)

    class Meta:
        db_table = "account_first_staff"


class SetUp(models.Model):
    """The link that creates the first staff account (`set_up`). There is one row at most."""

    only = models.PositiveSmallIntegerField(primary_key=True, default=1)
    # The SHA-256 of the key in the newest link, and the end of that link.
    digest = models.CharField(max_length=64)
    expires_at = models.DateTimeField()

    class Meta:
        db_table = "account_set_up"


class Attempts(models.Model):
    """How often somebody tried to log in, by name or by address, until `ends_at`."""

    subject = models.CharField(max_length=100, primary_key=True)
    count = models.PositiveIntegerField()
    ends_at = models.DateTimeField(db_index=True)

    class Meta:
        db_table = "account_attempts"
