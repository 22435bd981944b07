"""Rows of people, of the first of them who became staff, and of failed log-ins."""

from typing import ClassVar

from django.contrib.auth.base_user import AbstractBaseUser, BaseUserManager
from django.db import models

from board_web.accounts.names import NAME_MAX, fold


class UserManager(BaseUserManager["User"]):
    """Finds people by any spelling of their name."""

    def get_by_natural_key(self, username: str | None) -> "User":
        """User.DoesNotExist."""
        return self.get(folded_name=fold(username or ""))


class User(AbstractBaseUser):
    """Somebody with an account. The id is a snowflake id, so it never meets a writer's id from before there were accounts."""

    id = models.BigIntegerField(primary_key=True)
    name = models.CharField(max_length=NAME_MAX)
    # `name` as `names.fold` gives it.
    folded_name = models.CharField(max_length=NAME_MAX, unique=True)
    # `name` as `names.skeleton` gives it. None where an older account had it before there was this rule.
    skeleton = models.CharField(max_length=NAME_MAX, unique=True, null=True)
    is_staff = models.BooleanField(default=False)
    created_at = models.DateTimeField()
    version = models.PositiveBigIntegerField(default=1)
    # Logging in writes no row of this table.
    last_login = None

    USERNAME_FIELD = "folded_name"
    objects: ClassVar[UserManager] = UserManager()

    class Meta:
        db_table = "account"


class FirstStaff(models.Model):
    """The person who became staff by signing up first. There is one row at most: of two at the same time, one is first."""

    only = models.PositiveSmallIntegerField(primary_key=True, default=1)
    user = models.OneToOneField(User, on_delete=models.CASCADE)

    class Meta:
        db_table = "account_first_staff"


class Attempts(models.Model):
    """How often somebody tried to log in, by name or by address, until `ends_at`."""

    subject = models.CharField(max_length=100, primary_key=True)
    count = models.PositiveIntegerField()
    ends_at = models.DateTimeField(db_index=True)

    class Meta:
        db_table = "account_attempts"
