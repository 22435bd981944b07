"""The staff's system page, which reports the board's health in plain words.

Each row is a `Finding` about the services, backup, mail, purge (erasing deleted content), disk, or posts reported by members.
"""

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils.translation import gettext as _
from django.utils.translation import ngettext
from django.views.decorators.http import require_safe

from board_web.accounts.models import Delivery, Invitation, User
from board_web.club.staff import backups, health_notes, health_parts
from board_web.club.staff.health_findings import Finding, State
from board_web.forum.mail import mail_status, pacing, smtp, smtp_replies
from board_web.forum.moderation import reports
from board_web.shared.ui.signed_in import for_staff


def checks(seconds: float | None = None) -> list[tuple[str, Finding]]:
    """Return the title and finding of each row but that of the reports. `seconds` shortens the wait for the services."""
    return [
        (_("Parts of the board"), health_parts.parts(seconds)),
        (_("Backup"), health_notes.backup()),
        (_("Downloads of backups"), backups.recent_downloads()),
        (_("Waiting mail"), _mail()),
        (_("Purge of deleted content"), health_notes.purge()),
        (_("Free disk space"), health_notes.disk()),
    ]


@require_safe
@for_staff
def show(request: HttpRequest, user: User) -> HttpResponse:
    rows = [*checks(), (_("Open reports"), _reports())]
    states = [finding.state for title, finding in rows]
    context = {"rows": rows, "attention_count": states.count(State.NEEDS_ATTENTION), "has_unknown": State.UNKNOWN in states}
    return render(request, "staff/system.html", context)


def _mail() -> Finding:
    link = reverse("staff:settings", query={"at": "mail"}, fragment="mail"), _("Mail settings")
    if problem := mail_status.failure():
        text = smtp_replies.explain_described(problem)
        advice = _("The mail is kept, and tried again. Check the mail settings, and send a test message.")
        if problem.endswith(smtp_replies.WAIT_ADVICE):
            advice = _("The mail is kept, and tried again. Wait, and if this happens often, set a lower daily mail budget.")
        return Finding(State.NEEDS_ATTENTION, text, advice, link=link)
    if (in_use := smtp.load()) is None and smtp.stored() is not None:  # A server is stored, but paused.
        text = _("Mail is paused: this board was restored or has a new address. Save to resume, unless it is a copy.")
        return Finding(State.NEEDS_ATTENTION, text, link=link)
    if count := Invitation.objects.filter(delivery=Delivery.FAILED).count():
        text = _("Invitations whose mail has failed: %(count)s. Send them again, or revoke them.") % {"count": count}
        return Finding(State.NEEDS_ATTENTION, text, link=(reverse("pages:admission", fragment="unused"), _("Invitations")))
    if in_use is None:
        return Finding(State.WELL, _("No mail server is set up, so the board sends no mail."), link=link)
    if mail_status.has_unconfirmed():
        text = _("In the last 24 hours the mail server got a mail, but did not confirm it. It has probably been delivered.")
        return Finding(State.NEEDS_ATTENTION, text, _("It is not sent again. If this happens often, tell your mail provider."))
    return _mail_budget(link)


def _mail_budget(link: tuple[str, str]) -> Finding:
    if pacing.is_budget_spent() and (count := mail_status.waiting_recipients()):
        text = _("The daily mail budget is used up. People whose mail is waiting: %(count)s.") % {"count": count}
        advice = _("It is sent as the budget allows, and given up after 30 days. Password resets do not wait.")
        return Finding(State.NEEDS_ATTENTION, text, advice, link=link)
    return Finding(State.WELL, _("No mail is waiting because of an error."))


def _reports() -> Finding:
    if not (count := reports.count_cases()):
        return Finding(State.WELL, _("No report is waiting."))
    text = ngettext(
        "%(count)s reported post or comment is waiting for a decision.",
        "%(count)s reported posts or comments are waiting for a decision.",
        count,
    )
    return Finding(State.NEEDS_ATTENTION, text % {"count": count}, link=(reverse("moderation:queue"), _("Look at the reports")))
