"""The base form, which can show another service's errors, and the fields and forms that several apps share."""

import uuid
from typing import Any

from board_rules.decisions.models import REASON_MAX
from django import forms
from django.conf import settings
from django.utils.timezone import localtime
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _
from servicekit.rest.normalizing import MARKS_MAX, TooManyMarks, nfc
from servicekit.rest.problems import Unavailable

from board_web.accounts import second_factor, services
from board_web.accounts.limits import TooMany
from board_web.accounts.models import EMAIL_MAX, User
from board_web.base.site import zone
from board_web.shared.clients.http import Refused
from board_web.shared.markup.direction import one_line

REQUIRED = {  # By field name: the message for an empty field.
    "name": _("Enter a name."),
    "password": _("Enter your password."),
    "new_password": _("Enter a new password."),
    "title": _("Enter a title."),
    "reason": _("Give a reason."),
    "content": _("Enter some text."),
}
WRONG_CODE = _("This code is wrong or already used. Wait for the next one, and check your phone’s clock.")
TOO_LONG = _("At most %(limit_value)d characters are allowed; this has %(show_value)d.")


class Form(forms.Form):
    """A form that can show the errors of a service, suspensions and rate limits."""

    # The seconds until the user may post again, if a rate limit rejected the form.
    retry_after: int | None = None

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        for name, field in self.fields.items():
            field.error_messages["max_length"] = TOO_LONG
            if name in REQUIRED:
                field.error_messages["required"] = REQUIRED[name]

    def add_refusal(self, refusal: Refused | Unavailable) -> None:
        """Show another service's 4xx response (Refused) or outage, translated. Errors without a field go above the form."""
        self.is_valid()  # Runs the validation, which `add_error` needs first.
        if isinstance(refusal, Unavailable):
            self.add_error(None, gettext("Your text cannot be saved right now. It has been kept; please try again in a moment."))
            return
        if refusal.retry_after is not None:
            self.retry_after = refusal.retry_after
            text = gettext("You have posted a lot in a short time. Your text has been kept; you can post it in %(time)s.")
            self.add_error(None, text % {"time": _waiting_time(refusal.retry_after)})
            return
        if refusal.is_retry_of_deleted:
            # With a new idempotency key, the form's button posts the text, while reloading the page does not.
            self.data = dict(self.data.items()) | {"key": str(uuid.uuid4())}
            self.add_error(None, gettext("You already posted this text, and it has been deleted. Send it again to post it anew."))
            return
        errors = refusal.problem.get("errors") or [{"code": refusal.problem.get("code", "")}]
        for error in errors:
            field = error.get("field")
            self.add_error(field if field in self.fields else None, explain(error.get("code", ""), error.get("problem", "")))

    def add_suspension(self, error: services.Suspended) -> None:
        if error.until is None:
            text = gettext("This account has been suspended permanently. Reason: %(reason)s")
        else:
            text = gettext("This account is suspended until %(time)s. Reason: %(reason)s")
        time = error.until and f"{localtime(error.until):%Y-%m-%d %H:%M %Z}"
        self.add_error(None, text % {"time": time, "reason": one_line(error.reason)})

    def add_too_many(self, error: TooMany) -> None:
        minutes = -(-error.seconds // 60)  # Rounded up.
        text = ngettext(
            "Too many attempts. Please try again in %(count)d minute.",
            "Too many attempts. Please try again in %(count)d minutes.",
            minutes,
        )
        self.add_error(None, text % {"count": minutes})


def _waiting_time(seconds: int) -> str:
    """Format a waiting time, rounded up so that a user who waits that long is not rejected again."""
    minutes, hours = -(-seconds // 60), -(-seconds // 3600)
    if minutes < 120:
        return ngettext("%(count)d minute", "%(count)d minutes", minutes) % {"count": minutes}
    return ngettext("%(count)d hour", "%(count)d hours", hours) % {"count": hours}


def explain(code: str, problem: str = "") -> str:
    """Translate a service's error code into a message for the user."""
    sentence = {
        "blank": _("Enter some text."),
        "required": _("Enter some text."),
        "max_length": _("This is too long."),
        "name_taken": _("This name is already taken. Please choose another one."),
        "name_similar": _("This name looks like one that is already taken. Please choose another one."),
        "name_reserved": _("This name is reserved. Please choose another one."),
        "name_too_soon": _("Your name was changed less than 30 days ago."),
        "name_length": _("Enter a name of 2 to 20 characters."),
        "name_letters": _("Use only letters, digits and _ - . ', start each word with a letter, and put brackets last."),
        "name_scripts": _("Write the name in one script. Only Korean, Chinese and Japanese may be mixed with Latin letters."),
        "conflict": _("This text has been changed in the meantime."),
        "article_locked": _("This post is locked."),
        "too_many_pinned": _("This board has as many pinned posts as it can have. Unpin one first."),
        "poll_over": _("Choose a closing time in the future."),
        "poll_year": _("Check the year of the closing time."),
        "names_hidden": _("The names in this poll are hidden, and cannot be shown."),
        "poll_has_votes": _("This poll has votes. You can only add options and change the closing time."),
        "hidden": _("This comment was hidden by staff."),
        "permission_denied": _("Only the author can do this."),
        "not_found": _("This no longer exists."),
        "does_not_exist": _("This no longer exists."),
    }.get(code)
    if sentence is not None:
        return str(sentence)
    return gettext("Your text was not accepted: %(problem)s") % {"problem": problem or code}


class WholeField(forms.CharField):
    """A text field without the `maxlength` attribute, with which browsers would silently truncate pasted text."""

    def widget_attrs(self, widget: forms.Widget) -> dict[str, Any]:
        return {"dir": "auto"}

    def to_python(self, value: Any) -> str:
        """Normalize to NFC, as the services count and store text. A Mac may send a Hangul syllable as three characters."""
        try:
            return nfc(str(super().to_python(value)))
        except TooManyMarks as error:
            text = gettext("At most %(count)d accents or other marks are allowed on one letter.")
            raise forms.ValidationError(text % {"count": MARKS_MAX}) from error


class TextField(WholeField):
    """A multi-line text that is kept as typed. White space alone counts as empty."""

    def __init__(self, *, label: Any, max_length: int, rows: int, **options: Any) -> None:
        super().__init__(label=label, max_length=max_length, strip=False, widget=forms.Textarea({"rows": rows}), **options)

    def to_python(self, value: Any) -> str:
        """Normalize CRLF, which browsers send but count as one character."""
        return str(super().to_python(value)).replace("\r\n", "\n")

    def validate(self, value: Any) -> None:
        super().validate(value.strip())


class LineField(WholeField):
    """A short text that is stored on one line. It uses a textarea, so that Enter does not press one of the form's buttons."""

    def __init__(self, **options: Any) -> None:
        super().__init__(widget=forms.Textarea({"rows": 2}), required=False, **options)

    def to_python(self, value: Any) -> str:
        return " ".join(super().to_python(value).split())


class EmailField(forms.EmailField):
    """The optional address for a forgotten password and for notifications."""

    def __init__(self) -> None:
        super().__init__(
            label=_("E-mail address (optional)"),
            required=False,
            max_length=EMAIL_MAX,
            help_text=_("For a forgotten password and for notifications. Nobody else sees it."),
            error_messages={"invalid": _("Enter an address such as name@example.org, or leave the field empty.")},
            widget=forms.EmailInput({"autocomplete": "email"}),
        )


class ZoneField(forms.ChoiceField):
    """The site's time zone, which BOARD_ZONE can fix. If a POST leaves it out, it is empty. `zone.js` proposes the browser's."""

    def __init__(self) -> None:
        name, is_fixed = settings.TIME_ZONE, settings.ZONE_IS_FIXED
        choices = [(choice, choice.replace("_", " ")) for choice in ([name] if is_fixed else zone.names())]
        super().__init__(label=_("Time zone"), choices=choices, initial=name, required=False, disabled=is_fixed)
        self.help_text = _("For pages, mails, digests and the days of popular posts.")
        if is_fixed:
            self.help_text = _("It was chosen when the board was started, with BOARD_ZONE, so it cannot be changed here.")


class LogInForm(Form):
    code = forms.CharField(
        label=_("Code"),
        required=False,  # `second_factor.verify` decides whether one is needed.
        max_length=second_factor.CODE_MAX,
        help_text=_("The six digits from your authenticator app, or a recovery code."),
        widget=forms.TextInput({"autocomplete": "one-time-code", "autocapitalize": "none"}),
    )
    name = forms.CharField(
        label=_("Name or e-mail address"),
        max_length=EMAIL_MAX,
        widget=forms.TextInput({"autocomplete": "username", "autocapitalize": "none", "spellcheck": "false"}),
    )
    password = forms.CharField(
        label=_("Password"),
        strip=False,
        max_length=services.PASSWORD_MAX,
        widget=forms.PasswordInput({"autocomplete": "current-password"}),
    )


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
            if "code" in self.fields:
                second_factor.verify(user, self.cleaned_data["code"])
        except second_factor.WrongCode:
            self.add_error("code", WRONG_CODE)
        except services.WrongPassword:
            self.add_error("password", gettext("The current password is incorrect."))
        except TooMany as error:
            self.add_too_many(error)
        return not self.errors


class ReasonForm(Form):
    """The reason for a decision of staff, which goes into the public moderation log."""

    reason = LineField(
        label=_("Reason"),
        max_length=REASON_MAX,
        help_text=_("Everybody can read it in the moderation log. Do not quote the text or name anybody."),
    )

    def __init__(self, data: Any, *, is_required: bool = False, **options: Any) -> None:
        super().__init__(data, **options)
        self.fields["reason"].required = is_required


class CodeForm(ConfirmForm):
    code = LogInForm.base_fields["code"]
