"""Mails personal invitations. They go in the batches of bulk mail, which take one thread, so no password reset waits for them."""

from datetime import datetime, timedelta

from django.db.models import F, QuerySet
from django.utils import translation
from django.utils.translation import gettext as _
from servicekit.outbox.publishing import now, unit_of_work

from board_web.accounts import admission, listed_names
from board_web.accounts.models import Delivery, Invitation, User
from board_web.base import deployment, task_rows
from board_web.forum.mail import mail_html, mailer, pacing

# The shortest pause after a refusal, how long an attempt can take, and for how long a refused mail is tried again.
RETRY_MIN, CLAIM, AGE_MAX = timedelta(minutes=1), timedelta(minutes=20), timedelta(days=3)


def waiting() -> QuerySet[Invitation]:
    due = admission.unused().filter(delivery=Delivery.WAITING).exclude(due_at__gt=now())
    return due.order_by(F("due_at").asc(nulls_first=True), "id")  # Mail that was refused goes behind the rest.


def queued_at(invitation: Invitation) -> datetime:
    return invitation.expires_at - admission.PERSONAL_LIFETIME


def send(server: mailer.Mailer, invitation: Invitation) -> None:
    """Send the mail at most once, and store the outcome. Raises what `Mailer.send` raises."""
    # The code is made only now, because it is never stored. The update also claims the mail for this task.
    if not (path := admission.replace_code(waiting().filter(id=invitation.id), Delivery.SENDING, due_at=now() + CLAIM)):
        return
    person = User(id=0, name=listed_names.in_spoken_order(invitation.note) or invitation.email, email=invitation.email)
    outcome, due_at, failure = Delivery.FAILED, None, None
    try:
        with translation.override(invitation.language):
            button = mail_html.Link(_("Sign up"), deployment.absolute(None, path))
            names = {"name": person.name, "staff": invitation.created_by.name if invitation.created_by else _("Staff")}
            text = _("%(name)s, %(staff)s invites you to join this message board. Your link works once, for 30 days.") % names
            personal = [line for line in invitation.message.splitlines() if line.strip()]  # Each line becomes a paragraph.
            message = mailer.compose(person, _("Your invitation"), [text, *personal, button.url], button=button)
        outcome = Delivery.SENT if server.send("invitation", person, message) else Delivery.FAILED
    except task_rows.TryAgain as error:
        age = now() - queued_at(invitation)
        if age < AGE_MAX or pacing.was_limited_within(AGE_MAX):
            outcome, due_at, failure = Delivery.WAITING, now() + max(RETRY_MIN, task_rows.pause_after(age)), error.failure
        raise
    finally:
        with unit_of_work():
            claimed = Invitation.objects.filter(id=invitation.id, delivery=Delivery.SENDING)
            if outcome == Delivery.SENT:  # The mail promises the link's whole lifetime, however long it has waited.
                claimed.update(expires_at=now() + admission.PERSONAL_LIFETIME)
            claimed.update(delivery=outcome, due_at=due_at, failure=failure)
