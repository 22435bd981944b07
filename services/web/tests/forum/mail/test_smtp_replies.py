"""Tests of how SMTP errors are classified (the recipient's fault or not), and how they are redacted for the operator.

Mail that fails because of its recipient (an unknown address, a full mailbox) needs no action by the site's operator. Other
refusals do, such as a blocked sender.
"""

import base64
import re
import smtplib

import pytest
from board_web.forum.mail import smtp_replies
from django.utils import translation


def refusal(command: str, reply: str) -> Exception:
    """Return the exception that smtplib raises when a server answers this SMTP command with this reply."""
    code, text = int(reply[:3]), reply[4:].encode()
    if command == "RCPT":
        return smtplib.SMTPRecipientsRefused({"mina@example.org": (code, text)})
    return smtplib.SMTPDataError(code, text) if command == "DATA" else smtplib.SMTPSenderRefused(code, text, "board@example.org")


@pytest.mark.parametrize(
    ("command", "reply"),
    [
        ("RCPT", "550 5.1.1 <sender@example.org>: Recipient address rejected: User unknown in relay recipient table"),
        ("RCPT", "550 No such user here"),
        ("RCPT", "550 Requested action not taken: mailbox unavailable"),
        ("RCPT", "552 5.2.2 over quota"),
        ("RCPT", "556 5.1.10 null MX"),
        ("DATA", "550 5.1.1 unknown"),
    ],
)
def test_a_refusal_that_names_the_address_or_the_mailbox_concerns_the_recipient(command: str, reply: str) -> None:
    assert smtp_replies.concerns_recipient(refusal(command, reply))


@pytest.mark.parametrize(
    ("command", "reply"),
    [
        ("RCPT", "550 relay not permitted"),
        ("RCPT", "550 rejected"),
        ("RCPT", "554 5.7.1 <mina@example.org>: Recipient address rejected: Access denied"),
        ("RCPT", "550 5.1.1 <board@example.org>: Sender address rejected: User unknown"),
        ("RCPT", "550 5.1.8 Access denied, bad outbound account"),
        ("RCPT", "550 Verification failed for <board@example.org>\nUnrouteable address\nSender verify failed"),
        ("RCPT", "550 mailbox unavailable: daily limit reached"),
        ("RCPT", "550 your host 10.5.1.1 is listed"),
        ("DATA", "554 5.2.2 mailbox full"),
        ("DATA", "552 5.3.4 Message too big"),
        ("DATA", "554 Transaction failed"),
        ("MAIL", "550 5.1.1 no such user"),
    ],
)
def test_other_refusals_do_not_concern_the_recipient(command: str, reply: str) -> None:
    assert not smtp_replies.concerns_recipient(refusal(command, reply))


def test_description_of_a_reply_has_no_address_password_or_control_character() -> None:
    sent = base64.b64encode(b"\0me\0hunter2").decode()  # The credentials as AUTH PLAIN sends them, which a server may echo.
    error = refusal("RCPT", f"554 <mina@example.org>:\n\x1bdenied hunter2 {sent} {'x' * 1000}")
    described = smtp_replies.describe(error, "me", "hunter2")
    assert described.startswith("the server answered 554 <…>: denied … … xxx") and len(described) < 400


@pytest.mark.parametrize(
    ("error", "is_throttling", "advises_waiting"),
    [
        (smtplib.SMTPAuthenticationError(454, b"4.7.0 Cannot authenticate now"), True, True),
        (smtplib.SMTPConnectError(421, b"busy"), True, True),
        (refusal("MAIL", "421 4.7.0 Try again later"), True, True),
        (refusal("RCPT", "450 4.7.1 too much mail from this sender"), True, True),
        (refusal("DATA", "550 5.4.5 Daily user sending limit exceeded"), True, True),
        (refusal("RCPT", "450 4.2.0 <quota@example.org>: greylisted"), False, True),
        (refusal("RCPT", "452 4.2.2 over quota"), False, True),
        (refusal("DATA", "552 5.3.4 Message size exceeds fixed limit"), False, False),
        (smtplib.SMTPAuthenticationError(535, b"5.7.8 Bad credentials"), False, False),
        (OSError("Too many open files"), False, False),
    ],
)
def test_temporary_codes_and_sending_limits_advise_waiting(error: Exception, is_throttling: bool, advises_waiting: bool) -> None:
    assert smtp_replies.is_throttling(error) == is_throttling
    assert ("so wait" in smtp_replies.describe(error, "", "")) == advises_waiting
    with translation.override("en"):
        assert ("Wait, and try the same settings" in smtp_replies.explain(error, "", "")) == advises_waiting


@pytest.mark.parametrize(
    ("error", "english"),
    [
        (refusal("RCPT", "451 4.3.0 later"), "The mail server has put off a mail. The server said: 451 4.3.0 later"),
        (refusal("DATA", "554 later"), "The mail server has not taken a mail. The server said: 554 later"),
        (refusal("MAIL", "530 later"), "The mail server has not taken a mail. The server said: 530 later"),
        (smtplib.SMTPAuthenticationError(535, b"later"), "The mail server has not taken a mail. The server said: 535 later"),
        (OSError("111 later"), "The board could not connect to the mail server: 111 later"),
    ],
)
def test_a_stored_failure_is_explained_in_the_language_of_the_page(error: Exception, english: str) -> None:
    described = smtp_replies.describe(error, "", "")
    with translation.override("en"):
        assert smtp_replies.explain_described(described) == english
    with translation.override("ko"):
        assert re.findall("[a-z]+", smtp_replies.explain_described(described)) == ["later"]
