"""Forms for password resets, the e-mail address, notification mail, and deleting an account."""

from board_rules.decisions.models import REASON_MAX
from django import forms
from django.conf import settings
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from board_web.accounts import limits, services
from board_web.accounts.models import EMAIL_MAX, User
from board_web.pages.forms import PasswordForm
from board_web.personal.models import Frequency
from board_web.ui.forms import EmailField, Form


class ForgotForm(Form):
    name_or_email = forms.CharField(
        label=_("Name or e-mail address"),
        max_length=EMAIL_MAX,
        error_messages={"required": _("Enter your name or your e-mail address.")},
        widget=forms.TextInput({"autocomplete": "username", "autocapitalize": "none", "spellcheck": "false"}),
    )


class ResetForm(Form):
    new_password = PasswordForm.base_fields["new_password"]


class ConfirmForm(Form):
    """Asks for the password again, for actions that somebody who finds a logged-in browser must not be able to take."""

    password = forms.CharField(
        label=_("Your password"),
        strip=False,
        max_length=services.PASSWORD_MAX,
        widget=forms.PasswordInput({"autocomplete": "current-password"}),
    )

    def is_confirmed_by(self, user: User, address: str) -> bool:  # `address` is the client's IP, for the rate limit.
        """Return whether the form is valid and has this user's password. If not, the form has the error."""
        if not self.is_valid():
            return False
        try:
            services.confirm_password(user, password=self.cleaned_data["password"], address=address)
        except services.WrongPassword:
            self.add_error("password", gettext("The current password is incorrect."))
        except limits.TooMany as error:
            self.add_too_many(error)
        return not self.errors


class EmailForm(ConfirmForm):
    email = EmailField()


class SubscriptionForm(Form):
    frequency = forms.ChoiceField(
        label=_("Send e-mail"),
        choices=[(Frequency.AT_ONCE, _("At once")), (Frequency.DAILY, _("Once a day, at 8:00")), (Frequency.NEVER, _("Never"))],
        help_text=_("What you have already read on the board is not sent."),
    )
    language = forms.ChoiceField(label=_("Language"), choices=settings.LANGUAGES)


class DeleteForForm(ConfirmForm):  # For staff who delete somebody else's account.
    reason = forms.CharField(
        label=_("Reason"),
        max_length=REASON_MAX,
        help_text=_("Everybody can read it in the moderation log, for good. Do not write the name."),
        error_messages={"required": _("Enter a reason.")},
    )
