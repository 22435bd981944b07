"""The form in which staff set and test the mail server. A server is stored only after it has accepted a test message."""

import logging
import re
from dataclasses import replace
from ipaddress import ip_address
from typing import Any

from django import forms
from django.conf import settings
from django.core.mail import EmailMessage
from django.core.validators import RegexValidator, validate_domain_name
from django.utils.encoding import punycode
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from board_web.accounts import limits
from board_web.accounts.models import EMAIL_MAX, User
from board_web.base import deployment
from board_web.forum.mail import mailer, pacing, smtp, smtp_replies
from board_web.forum.mail.mail_html import Link
from board_web.shared.ui.forms import ConfirmForm

log = logging.getLogger(__name__)
TESTS_MAX = 20  # The limit on test mails per hour, for the whole board.
PORT_MAX = 65535
PASSWORD_MAX = 1000  # Some providers use a long token as the password.
_VERBATIM = {"autocomplete": "off", "autocapitalize": "none", "spellcheck": "false"}
_BAD_PORT = _("Enter a number from 1 to 65535, such as 587.")
_BAD_ADDRESS = _("Enter an address such as name@example.org.")
# Python's smtplib can send only ASCII credentials.
_ASCII = RegexValidator(r"\A[ -~]*\Z", _("Only Latin letters, digits and the signs of an English keyboard work here."))


class ServerForm(ConfirmForm):
    """The SMTP settings. The inherited field `password` asks for the staff member's own password, to confirm the change."""

    host = forms.CharField(
        label=_("Mail server (SMTP)"),
        max_length=EMAIL_MAX,
        error_messages={"required": _("Enter the server's name, such as smtp.example.org.")},
        widget=forms.TextInput(_VERBATIM | {"placeholder": "smtp.example.org"}),
    )
    port = forms.IntegerField(
        label=_("Port"),
        required=False,
        min_value=1,
        max_value=PORT_MAX,
        error_messages=dict.fromkeys(("invalid", "min_value", "max_value"), _BAD_PORT),
        widget=forms.TextInput(_VERBATIM | {"inputmode": "numeric", "placeholder": _("The usual one")}),
    )
    encryption = forms.ChoiceField(
        label=_("Encryption"),
        choices=[(smtp.STARTTLS, "STARTTLS (587)"), (smtp.TLS, "SSL/TLS (465)"), (smtp.PLAIN, _("Not encrypted (25)"))],
    )
    username = forms.CharField(
        label=_("User name"), required=False, max_length=EMAIL_MAX, validators=[_ASCII], widget=forms.TextInput(_VERBATIM)
    )
    # The name must begin with "password": error pages that echo a submitted form omit such fields (`ui.errors.NOT_TEXT`).
    password_of_server = forms.CharField(
        label=_("Mail password"),
        required=False,
        strip=False,
        max_length=PASSWORD_MAX,
        validators=[_ASCII],
        widget=forms.PasswordInput({"autocomplete": "new-password"}),
    )
    sender = forms.CharField(
        label=_("Sender"),
        max_length=EMAIL_MAX,
        error_messages={"required": _BAD_ADDRESS},
        widget=forms.TextInput(_VERBATIM | {"placeholder": _("Club <board@example.org>")}),
    )
    recipient = forms.EmailField(
        label=_("Send the test to"), max_length=EMAIL_MAX, error_messages=dict.fromkeys(("required", "invalid"), _BAD_ADDRESS)
    )

    def __init__(self, data: Any, user: User) -> None:
        self.is_fixed = settings.SMTP is not None  # BOARD_SMTP_URL sets the server, so only the test's recipient is editable.
        self.is_on, self.is_tested = smtp.load() is not None, smtp.is_tested()  # For the template.
        self.known = smtp.load() if self.is_fixed else smtp.stored()  # The current settings, or None.
        initial = vars(replace(self.known, password="")) if self.known else {"sender": settings.DEFAULT_FROM_EMAIL}
        super().__init__(data, auto_id="mail_%s", initial=initial | {"recipient": user.email})
        self.fields["password"].label = _("Your password on this board")
        self.turns_off = self.is_bound and "off" in data and not self.is_fixed  # The button that turns mail off.
        if self.is_fixed:
            del self.fields["password"], self.fields["password_of_server"]
            for name, field in self.fields.items():
                field.disabled = name != "recipient"
        elif settings.DEFAULT_FROM_EMAIL:
            self.fields["sender"].disabled = True
            self.fields["sender"].help_text = _("It is set by the variable BOARD_MAIL_FROM.")
        if not self.is_fixed and self.known and self.known.password:
            self.fields["password_of_server"].help_text = _("Leave it empty to keep the stored one.")

    def full_clean(self) -> None:
        """Validate the form, and keep only the errors of the fields that the pressed button needs."""
        super().full_clean()
        if self.is_fixed or self.turns_off:
            needed_field = "recipient" if self.is_fixed else "password"
            for name in set(self.errors) - {needed_field}:
                del self.errors[name]

    def clean_host(self) -> str:
        """Return the host without a port. Staff often paste smtp.example.org:587; `clean` reads the port from the raw value."""
        host, _port = _split(self.cleaned_data["host"])
        try:
            return str(ip_address(host.strip("[]")))
        except ValueError:
            pass
        try:
            # A relay in a private network may have a name without a dot, which the validator accepts only with a suffix.
            validate_domain_name(f"{punycode(host)}.example")
        except (UnicodeError, forms.ValidationError) as error:
            raise forms.ValidationError(self.fields["host"].error_messages["required"]) from error
        return punycode(host).lower()

    def clean_sender(self) -> str:
        typed: str = self.cleaned_data["sender"]
        header = smtp.from_header(typed)
        # Python's parser silently drops what it cannot read, such as a second address, so compare the numbers of @ signs.
        if not header or typed.count("@") != header.count("@") or re.search(r"[\x00-\x1f]", typed):
            raise forms.ValidationError(_BAD_ADDRESS)
        return header

    def clean(self) -> None:
        """Combine the fields into `_server`."""
        typed = self.cleaned_data
        if self.is_fixed or self.errors.keys() & {"host", "port", "encryption", "username", "password_of_server"}:
            return
        port = self._port()
        if port is None:
            self.add_error("host", gettext("Enter the name without the port, which has a field of its own."))
            return
        account = smtp.Server(typed["host"], port, typed["encryption"], typed["username"])
        password = typed["password_of_server"] or self._stored_password_for(account)
        self._server = replace(account, sender=typed.get("sender", ""), password=password)
        self._check_credentials(self._server)

    def _port(self) -> int | None:
        """Return the port to use, or None if one that was pasted with the host is invalid or contradicts the port field."""
        typed_port: int | None = self.cleaned_data["port"]
        _host, pasted_port = _split(self["host"].value().strip())
        if not pasted_port:
            return typed_port or smtp.PORTS[self.cleaned_data["encryption"]]
        if pasted_port > PORT_MAX or typed_port not in (None, pasted_port):
            return None
        return pasted_port

    def _stored_password_for(self, account: smtp.Server) -> str:
        """Return the stored password, but only for the same host, port, encryption and user."""
        if self.known is None or account != replace(self.known, sender="", password=""):
            return ""
        return self.known.password

    def _check_credentials(self, server: smtp.Server) -> None:
        if server.password and not server.username:
            self.add_error("username", gettext("Enter the user name that belongs to this password."))
        elif server.username and not server.password:
            text = gettext("Enter the mail password. A stored one is kept only for the same server, port, encryption and user.")
            self.add_error("password_of_server", text)
        elif server.password and server.encryption == smtp.PLAIN and not deployment.is_loopback(server.host):
            self.add_error("encryption", gettext("The password would be sent unencrypted. Choose STARTTLS or SSL/TLS."))

    def apply(self, user: User, address: str) -> bool:
        """Turn mail off, or test and store the server, and return success. Errors go to the form. `address` is the user's IP."""
        if not (self.is_valid() if self.is_fixed else self.is_confirmed_by(user, address)):
            return False
        if self.turns_off:
            smtp.forget()
            log.info("user %d has turned mail off", user.id)
            return True
        server = self.known if self.known and self.is_fixed else self._server
        try:
            limits.count_test_mail(TESTS_MAX)
            mailer.send_test(server, _test_message(self.cleaned_data["recipient"]))
        except limits.TooMany as error:
            self.add_too_many(error)
        except OSError as error:
            self.add_error(None, smtp_replies.explain(error, server.username, server.password))
        except ValueError:
            self.add_error(None, gettext("The sender or the address for the test cannot be written in a mail. Check both."))
        else:
            smtp.store(server)
            pacing.resume()
            log.info("user %d has tested the mail server %s:%d, which is in use", user.id, server.host, server.port)
        return not self.errors


def _split(host: str) -> tuple[str, int | None]:
    """Return the name and the port of `name:port`. An IPv6 address has a port only behind its brackets."""
    match = re.fullmatch(r"([^:]+|\[.+\]):([0-9]{1,5})", host)
    return (match[1], int(match[2])) if match else (host, None)


def _test_message(recipient: str) -> EmailMessage:
    link = deployment.absolute(None, "/")
    paragraphs = [gettext("Mail works. The board can now send password resets and notifications."), link]
    button = Link(gettext("Open the board"), link)
    return mailer.compose(User(email=recipient), gettext("Test message"), paragraphs, button=button)
