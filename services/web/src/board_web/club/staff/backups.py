"""The download of the newest backup, and how the other staff learn of it (ADR 0142)."""

import logging
import shlex
from datetime import UTC, datetime, timedelta

from board_rules.decisions.models import Decision
from django.http import FileResponse, HttpRequest, HttpResponse
from django.urls import reverse
from django.utils import timezone, translation
from django.utils.translation import gettext as _
from django.utils.translation import gettext_lazy
from django.views.decorators.cache import never_cache
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods

from board_web.accounts import second_factor, selectors, standing
from board_web.accounts.models import User
from board_web.base import deployment, task_rows
from board_web.base.site import set_up_note
from board_web.club.staff import backup_files, health_notes
from board_web.club.staff.health_findings import Finding, State
from board_web.forum.mail import mailer, subscriptions
from board_web.shared.ui.forms import CodeForm
from board_web.shared.ui.responses import form_page
from board_web.shared.ui.signed_in import for_staff

log = logging.getLogger(__name__)
ACTION, REPORTED = "download_backup", timedelta(days=7)  # The action in the moderation log, and how long it needs attention.
TOLD = gettext_lazy("%(names)s downloaded a backup with all private data. If that was not agreed, tell the server’s owner.")


@sensitive_post_parameters("password", "code")
@never_cache
@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def download(request: HttpRequest, user: User) -> HttpResponse:
    backup = backup_files.newest()
    is_allowed = (factor := second_factor.of(user)) is not None and factor.may_download
    form = CodeForm(request.POST or None)
    if not (backup and is_allowed and form.is_confirmed_by(user, request.META["REMOTE_ADDR"])):
        command = f"{deployment.board_command('staff')} {shlex.quote(user.name)} --backups allow"
        return form_page(request, "staff/backup.html", form, is_allowed=is_allowed, command=command, **_describe(backup))
    decision = standing.draft(ACTION, user, user, "")
    with standing.deciding(user, user):
        decision.save(force_insert=True)
    # The mails go out before the file, so the downloader cannot cancel them afterwards.
    for other in User.objects.filter(is_staff=True).exclude(id=user.id).exclude(email=""):
        chosen = subscriptions.subscription_of(other)
        try:
            with translation.override(chosen.language if chosen else request.LANGUAGE_CODE), mailer.Mailer() as server:
                server.send("backup mail", other, mailer.compose(other, _("Backup downloaded"), [TOLD % {"names": user.name}]))
        except task_rows.TryAgain as error:
            log.error("%s; it is not tried again", error)
    response = FileResponse(backup.path.open("rb"), as_attachment=True, content_type="application/zip")
    response.block_size = 1 << 16
    return response  # type: ignore[return-value]  # The decorators only pass it on.


def _describe(backup: backup_files.Backup | None) -> dict[str, object]:
    context: dict[str, object] = {"backup": backup, "backup_command": health_notes.backup_command()}
    if backup is not None:
        context["made"] = health_notes.shown(backup.began_at)["time"]
        if (manual_at := health_notes.manual_backup_at()) > backup.began_at:  # Its file was moved, or went into a pipe.
            context["manual_made"] = health_notes.shown(manual_at)["time"]
    return context


def has_copy() -> bool:
    """Return whether somebody has downloaded or made a backup since the set-up. A nightly one alone dies with the server."""
    set_up_at = set_up_note.moment()
    downloads = Decision.objects.filter(action=ACTION, created_at__gt=datetime.fromtimestamp(set_up_at, UTC))
    return health_notes.manual_backup_at() > set_up_at or downloads.exists()


def recent_downloads() -> Finding:
    """Read the moderation log, whose entries nobody can remove, not even by deleting their account."""
    recent = Decision.objects.filter(action=ACTION, created_at__gt=timezone.now() - REPORTED)
    link = reverse("staff:backup"), _("Download a backup")
    if not (names := selectors.names_of(recent.values_list("subject_id", flat=True))):
        return Finding(State.WELL, _("Nobody has downloaded a backup in the last seven days."), link=link)
    text = TOLD % {"names": ", ".join(name or _("former member") for name in names.values())}
    return Finding(State.NEEDS_ATTENTION, text, link=link)
