"""Mails personal invitations. They go in the batches of bulk mail, which take one thread, so no password reset waits for them."""

from django.db.models import QuerySet
from django.utils import translation
from django.utils.translation import gettext as _
from servicekit.outbox.publishing import unit_of_work

from board_web import deployment, task_rows
from board_web.accounts import admission
from board_web.accounts.models import Delivery, Invitation, User
from board_web.mail import mail_html, mailer


def waiting() -> QuerySet[Invitation]:
    return admission.unused().filter(delivery=Delivery.WAITING)


def send(server: mailer.Mailer, invitation: Invitation) -> None:
    """Send the mail at most once, and store the outcome. Raises task_rows.TryAgain if other mail would fail too."""
    # The code is made only now, because it is never stored. The update also claims the mail for this task.
    if not (path := admission.replace_code(waiting().filter(id=invitation.id), Delivery.SENDING)):
        return
    person, outcome = User(id=0, name=invitation.note or invitation.email, email=invitation.email), Delivery.FAILED
    try:
        with translation.override(invitation.language):
            button = mail_html.Link(_("Sign up"), deployment.absolute(None, path))
            text = _("%(name)s, you are invited. This link is yours alone, and works once, for 30 days.") % {"name": person.name}
            message = mailer.compose(person, _("Your invitation"), [text, button.url], button=button)
        outcome = Delivery.SENT if server.send("invitation", person, message) else Delivery.FAILED
    except task_rows.TryAgain as error:  # Only while the server is out of reach does this mail go on waiting.
        outcome = Delivery.FAILED if isinstance(error, mailer.Deferred) else Delivery.WAITING
        if error.failure:
            raise
    finally:
        with unit_of_work():
            Invitation.objects.filter(id=invitation.id, delivery=Delivery.SENDING).update(delivery=outcome)
