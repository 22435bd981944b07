"""Django's password validators, with error messages that do not mention database fields, and with less memory."""

import gzip
from typing import Any

from django.contrib.auth.password_validation import (
    CommonPasswordValidator,
    MinimumLengthValidator,
    UserAttributeSimilarityValidator,
)
from django.core.exceptions import ValidationError
from django.utils.translation import gettext as _


class MinimumLength(MinimumLengthValidator):
    def get_error_message(self) -> str:
        return _("Your password must have at least %(count)d characters.") % {"count": self.min_length}


class Uncommon(CommonPasswordValidator):
    """Reads Django's list of 20,000 common passwords at each check, which takes 7 ms. Django would keep it, in 1.6 MB."""

    def __init__(self) -> None:
        pass

    def validate(self, password: str, user: Any = None) -> None:
        with gzip.open(self.DEFAULT_PASSWORD_LIST_PATH, "rt", encoding="utf-8") as lines:
            if password.lower().strip() in map(str.strip, lines):
                raise ValidationError(self.get_error_message(), code="password_too_common")


class UnlikeTheName(UserAttributeSimilarityValidator):
    def __init__(self) -> None:
        super().__init__(user_attributes=["name"])

    def get_error_message(self) -> str:
        return _("Your password is too similar to your name.")
