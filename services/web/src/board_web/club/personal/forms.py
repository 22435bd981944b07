"""Forms for password resets, the name, the e-mail address, and deleting an account."""

from typing import Any

from board_rules.decisions.models import REASON_MAX
from django import forms
from django.utils.translation import gettext_lazy as _

from board_web.accounts.models import EMAIL_MAX
from board_web.forum.pages.forms import PasswordForm, SignUpForm
from board_web.shared.ui.forms import CodeForm, ConfirmForm, EmailField, Form, ReasonForm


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


class NameForm(ConfirmForm):
    name = SignUpForm.base_fields["name"]


class NameForForm(ReasonForm):  # For staff who change somebody else's name.
    name = SignUpForm.base_fields["name"]

    def __init__(self, data: Any, **options: Any) -> None:
        super().__init__(data, **options)
        self.fields["name"].widget.attrs["autocomplete"] = "off"  # Or the browser would offer the staff member's own name.


class EmailForm(ConfirmForm):
    email = EmailField()


class DeleteForForm(ConfirmForm):  # For staff who delete somebody else's account.
    reason = forms.CharField(
        label=_("Reason"),
        max_length=REASON_MAX,
        help_text=_("Everybody can read it in the moderation log, for good. Do not write the name."),
        error_messages={"required": _("Enter a reason.")},
    )
