"""Django's password validators, with error messages that do not mention database fields."""

from django.contrib.auth.password_validation import MinimumLengthValidator, UserAttributeSimilarityValidator
from django.utils.translation import gettext as _


class MinimumLength(MinimumLengthValidator):
    def get_error_message(self) -> str:
        return _("Your password must have at least %(count)d characters.") % {"count": self.min_length}


class UnlikeTheName(UserAttributeSimilarityValidator):
    def __init__(self) -> None:
        super().__init__(user_attributes=["name"])

    def get_error_message(self) -> str:
        return _("Your password is too similar to your name.")
