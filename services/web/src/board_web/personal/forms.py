"""Forms for password resets, the e-mail address, and deleting an account."""

from board_rules.decisions.models import REASON_MAX
from django import forms
from django.utils.translation import gettext_lazy as _

from board_web.accounts.models import EMAIL_MAX
from board_web.pages.forms import PasswordForm
from board_web.ui.forms import CodeForm, ConfirmForm, EmailField, Form


class ForgotForm(Form):
    name_or_email = forms.CharField(
        label=_("Name or e-mail address"),
        max_length=EMAIL_MAX,
        error_messages={"required": _("Enter your name or your e-mail address.")},
        widget=forms.TextInput({"autocomplete": "username", "autocapitalize": "none", "spellcheck": "false"}),
    )


class ResetForm(Form):
    new_password = PasswordForm.base_fields["new_password"]
    code = CodeForm.base_fields["code"]


class EmailForm(ConfirmForm):
    email = EmailField()


class DeleteForForm(ConfirmForm):  # For staff who delete somebody else's account.
    reason = forms.CharField(
        label=_("Reason"),
        max_length=REASON_MAX,
        help_text=_("Everybody can read it in the moderation log, for good. Do not write the name."),
        error_messages={"required": _("Enter a reason.")},
    )
