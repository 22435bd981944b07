"""Interprets SMTP errors: whether a rejection is the recipient's fault or throttling, and how to explain it to the operator.

A reply code alone does not tell. Servers also answer RCPT and DATA with 5xx if the sender has exceeded a quota, may not relay, or
is on a block list. So a rejection counts as the recipient's only if its text or enhanced status code says so.
"""

import base64
import re
import smtplib
import socket
import ssl

from django.utils.translation import gettext as _

PERMANENT = 500  # Reply codes from here on are permanent (RFC 5321, 4.2.1).
_REFUSALS = range(400, 600)
_TEMPORARY = range(400, PERMANENT)
CLOSING = 421  # The server takes no mail now, and hangs up. It can be the reply to any command (RFC 5321, 3.8).
WAIT_ADVICE = "this is usually temporary, so wait before you change any setting"
CONNECTION_ADVICE = "check scheme, host and port"
WORDS_MAX = 300  # The most characters of a server's reply that are quoted.
# Finds an enhanced status code (RFC 3463) such as 5.1.1, and captures its subject and detail: "1.1". The sets below hold those.
_STATUS = re.compile(r"(?<![\d.])[245]\.(\d{1,3}\.\d{1,3})(?!\.?\d)")
# A bad mailbox, system or syntax, an ambiguous or moved mailbox, and a domain that takes no mail (RFC 7505).
_BAD_ADDRESS = {"1.1", "1.2", "1.3", "1.4", "1.6", "1.10"}
# A disabled or full mailbox. These count only in reply to RCPT: after DATA, providers use them for the sender's mailbox too.
_BAD_MAILBOX = {"2.1", "2.2"}
_UNSPECIFIC = {"", "0.0", "1.0", "2.0", "5.0"}  # No code, or one that names no cause, so the reply's text has to decide.
_NO_RECIPIENT = re.compile(  # Common wordings of "this recipient does not exist or takes no mail".
    r"(no such|unknown|invalid|not a valid) (user|person|mailbox|recipient)|unroute?able address"
    r"|(user|mailbox|recipient|account|address)\b.{0,40}\b(unknown|not found|does(n't| not) exist)"
    r"|mailbox (is )?(unavailable|disabled|full|name not allowed)",
    re.IGNORECASE,
)
# A reply that matches either of these blames the sender. Postfix and Exim reject a sender at RCPT, with a bad recipient's codes.
_ABOUT_SENDER = re.compile(r"sender|\bfrom\b.{0,3}(address|header|domain)|mail from|return.path", re.IGNORECASE)
_ABOUT_POLICY = re.compile(r"relay|auth|log.?in|polic|spam|block|limit|quota|denied|sending|\byour\b", re.IGNORECASE)
# Providers also report a sending limit with a permanent code, as in Gmail's "550 5.4.5 Daily user sending limit exceeded".
_ABOUT_LIMIT = re.compile(r"quota|limit|too many|too much|throttl|\brate\b", re.IGNORECASE)
_ABOUT_SIZE = re.compile(r"size|length|too (big|large|long)", re.IGNORECASE)  # Waiting does not help against such a limit.
# Finds the server's code and words in each line of `describe` that has them.
_DESCRIBED_REPLY = re.compile(rf"(?P<code>\b\d\d\d)(\):)? (?P<words>.*?)(; {WAIT_ADVICE})?$")
_ADDRESS = re.compile(r"""[^\s<>()@]+@[^\s<>()@,;]+""")


def _reply(error: Exception) -> tuple[int, str]:
    """Return the code and the text of the server's reply, or 0 and the error's own text if there was none."""
    if isinstance(error, smtplib.SMTPRecipientsRefused):
        code, text = next(iter(error.recipients.values()))
        return code, text.decode(errors="replace")
    if isinstance(error, smtplib.SMTPResponseException):
        reply = error.smtp_error
        return error.smtp_code, reply.decode(errors="replace") if isinstance(reply, bytes) else reply
    return 0, str(error)


def is_refusal(error: Exception) -> bool:
    return _reply(error)[0] in _REFUSALS


def is_permanent(error: Exception) -> bool:
    return _reply(error)[0] >= PERMANENT


def _wording(error: Exception) -> str:
    """Return the reply's text in one line and without addresses, whose words could match the patterns."""
    _code, text = _reply(error)
    return " ".join(_ADDRESS.sub("", text).split())


def _status_in(text: str) -> str:
    match = _STATUS.search(text)
    return match[1] if match else ""


def concerns_recipient(error: Exception) -> bool:
    """Whether the server says that this recipient's address or mailbox is the problem. In doubt it is False."""
    text = _wording(error)
    status = _status_in(text)
    if _ABOUT_SENDER.search(text):
        return False
    if isinstance(error, smtplib.SMTPDataError):
        return status in _BAD_ADDRESS
    if not isinstance(error, smtplib.SMTPRecipientsRefused):  # Before RCPT TO, the server does not know the recipient.
        return False
    if status in _BAD_ADDRESS | _BAD_MAILBOX:
        return True
    if status not in _UNSPECIFIC or _ABOUT_POLICY.search(text):
        return False
    return bool(_NO_RECIPIENT.search(text))


def is_closing(error: Exception) -> bool:
    return _reply(error)[0] == CLOSING


def is_throttling(error: Exception) -> bool:
    """Whether the server takes no mail from this account for now, whoever the recipient is."""
    if not is_refusal(error) or concerns_recipient(error):
        return False
    text = _wording(error)
    if _ABOUT_LIMIT.search(text) and not _ABOUT_SIZE.search(text):
        return True
    if isinstance(error, smtplib.SMTPRecipientsRefused):  # Other temporary codes may be about one address, as in greylisting.
        return is_closing(error)
    return not is_permanent(error)


def _is_temporary(error: Exception) -> bool:
    return _reply(error)[0] in _TEMPORARY or is_throttling(error)


def _censored(error: Exception, username: str, password: str) -> tuple[int, str]:
    """Return the reply in one line, without the addresses and the password that the server may repeat."""
    code, text = _reply(error)
    if password:
        # AUTH PLAIN and AUTH LOGIN send the password in Base64.
        encoded = [base64.b64encode(sent.encode()).decode() for sent in (f"\0{username}\0{password}", password)]
        text = re.sub("|".join(map(re.escape, (*encoded, password))), "…", text)
    words = "".join(filter(str.isprintable, " ".join(_ADDRESS.sub("…", text).split())))
    return code, words if len(words) <= WORDS_MAX else f"{words[:WORDS_MAX]}…"


def describe(error: Exception, username: str, password: str) -> str:
    """Return one English line for the operator that quotes the server's reply, without addresses and the password."""
    code, words = _censored(error, username, password)
    if _is_temporary(error):  # This comes first, because smtplib chooses its exception by the command, whatever the code.
        return f"the server answered {code} {words}; {WAIT_ADVICE}"
    if isinstance(error, smtplib.SMTPAuthenticationError):
        return f"the server refused user and password ({code}): {words}"
    if isinstance(error, smtplib.SMTPSenderRefused):
        return f"the server refused the sender, or wants encryption or a password first: {code} {words}"
    return f"the server answered {code} {words}" if code else f"{words}; {CONNECTION_ADVICE}"


def explain_described(description: str) -> str:
    """Tell staff in the active language what a stored line of `describe` says. Only the server's own words stay as they are."""
    if description.endswith(CONNECTION_ADVICE):
        cause = description.removesuffix(f"; {CONNECTION_ADVICE}")
        return _("The board could not connect to the mail server: %(cause)s") % {"cause": cause}
    reply = _DESCRIBED_REPLY.search(description)
    if reply is None:  # The mailer stores such a line when it has no server.
        return _("A mail is waiting, because mail is off or paused.")
    is_deferred = description.endswith(WAIT_ADVICE)
    event = _("The mail server has put off a mail.") if is_deferred else _("The mail server has not taken a mail.")
    quotation = _("The server said: %(reply)s") % {"reply": f"{reply['code']} {reply['words']}"}
    return f"{event} {quotation}"


def explain(error: Exception, username: str, password: str) -> str:
    """Tell staff why a test message has failed and what to change, in the active language."""
    code, words = _censored(error, username, password)
    # Only SMTP rejections are quoted. Otherwise the form could be used to read the banners of internal services.
    quotation = _("The server said: %(reply)s") % {"reply": f"{code} {words}"} if code in _REFUSALS else ""
    return f"{_advice(error, code)} {quotation}".strip()


def _advice(error: Exception, code: int) -> str:
    if _is_temporary(error):
        return _("The mail server is busy, or has reached a limit. Wait, and try the same settings again. It can take a day.")
    # RFC 4954, 6: the server wants a log-in or encryption first.
    if code in (530, 538):
        return _("The mail server wants encryption, or a user name and password. Check these settings.")
    if concerns_recipient(error):
        return _("The mail server refused the address for the test. Check it, or try another one.")
    if isinstance(error, smtplib.SMTPSenderRefused) or (code in _REFUSALS and _ABOUT_SENDER.search(_reply(error)[1])):
        return _("The mail server refused the sender. Use an address that belongs to this mail account.")
    return _advice_by_type(error, code)


def _advice_by_type(error: Exception, code: int) -> str:
    advice_by_error = {
        smtplib.SMTPAuthenticationError: _(
            "The mail server refused the user name or the password. Many providers require an app password."
        ),
        smtplib.SMTPNotSupportedError: _(
            "The mail server does not offer this encryption, or takes no password here. Check the port and the encryption."
        ),
        ssl.SSLCertVerificationError: _(
            "The mail server's certificate is not trusted, has expired or is for another name. Check the server's name."
        ),
        ssl.SSLError: _("The encryption does not fit the port. Usually 587 goes with STARTTLS, and 465 with SSL/TLS."),
        socket.gaierror: _("No server with this name was found. Check its spelling."),
    }
    if advice := next((text for error_type, text in advice_by_error.items() if isinstance(error, error_type)), ""):
        return advice
    if code in _REFUSALS:
        return _("The mail server refused the message. Your mail provider can tell you why.")
    return _("No mail server answered. Check its name, the port and the encryption. Some hosting providers block mail ports.")
