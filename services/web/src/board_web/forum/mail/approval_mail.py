"""Mails an applicant that staff have approved their account. The address need not be confirmed."""

from datetime import timedelta

from django.conf import settings
from django.utils import translation
from django.utils.translation import gettext as _
from servicekit.outbox.publishing import unit_of_work

from board_web.accounts.models import User
from board_web.base import deployment, task_rows
from board_web.forum.mail import mailer, smtp, subscriptions
from board_web.forum.mail.mail_html import Link
from board_web.forum.mail.models import ApprovalMail, Frequency

RETRY_TIMEOUT = timedelta(days=3)


def note_language(user: User, **_: object) -> None:
    """Signal handler: remember the language in which the applicant signed up, for their mail."""
    if user.email:  # The language is stored in a subscription to notification mail, here one that sends nothing.
        subscriptions.choose(user, frequency=Frequency.NEVER)


def begin(user: User, **_: object) -> None:
    """Signal handler: enqueue the mail, in the transaction that approves the account."""
    if user.email and smtp.load() is not None:  # A mail server is configured.
        APPROVALS.begin(ApprovalMail(user=user))


def _send(request: ApprovalMail) -> None:
    user = User.objects.filter(id=request.user_id).first()
    if user is not None and user.email and user.is_active:
        subscription = subscriptions.subscription_of(user)
        language = subscription.language if subscription is not None else settings.LANGUAGE_CODE
        with translation.override(language), mailer.Mailer() as server:
            button = Link(_("Log in"), deployment.absolute(None, settings.LOGIN_URL))
            paragraphs = [
                _("Staff have approved the account %(name)s. You can log in here:") % {"name": user.name},
                button.url,
                _("If that is not your account, ignore this message."),
            ]
            message = mailer.compose(user, _("Your account has been approved"), paragraphs, button=button)
            server.send("approval mail", user, message)
    with unit_of_work():
        request.delete()


# A durable Celery task: `begin` saves its row and enqueues it, and `_send` is retried until it deletes the row or time is up.
APPROVALS = task_rows.Kind("board_web.tasks.send_approval_mail", ApprovalMail, _send, RETRY_TIMEOUT)
