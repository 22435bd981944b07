"""The staff's checklist for setting up a new board. A step is done if its result exists, or its settings were saved."""

from typing import NamedTuple

from django.contrib.auth.hashers import UNUSABLE_PASSWORD_PREFIX
from django.urls import reverse
from django.utils.translation import gettext as _

from board_web.accounts import admission
from board_web.accounts.models import Delivery, User
from board_web.base.site.models import Site, Step
from board_web.club.staff import backups, health_notes
from board_web.club.staff.health_findings import State
from board_web.forum.mail import smtp


class Item(NamedTuple):
    title: str
    hint: str
    address: str  # The URL of the page on which the step is done.
    is_done: bool


def items(site: Site, user: User | None = None) -> list[Item]:
    def section(name: str) -> str:
        return reverse("staff:settings", query={"at": name}, fragment=name)

    saved = site.saved_steps.split()  # The steps whose form staff have saved.
    has_invited = _has_open_invitation() or (Step.INVITED in saved and _has_several_people())
    mail_hint = _("For password resets and notifications.")
    if smtp.is_configured() and not smtp.is_tested():
        mail_hint = _("Send a test message to see that it works.")
    has_backup = health_notes.backup().state == State.WELL and backups.has_copy()
    own_address = _("Add your own e-mail address"), _("For a forgotten password."), reverse("personal:change-email")
    return [
        Item(_("Choose a name and a look"), _("Name, logo and colour."), section("look"), Step.LOOK in saved),
        Item(_("Decide who reads and who joins"), _("Keep it open, or for members."), section("access"), Step.ACCESS in saved),
        Item(_("Make your boards"), _("One for each subject."), section("boards"), Step.BOARDS in saved),
        Item(_("Connect mail"), mail_hint, section("mail"), smtp.is_tested()),
        *([Item(*own_address, bool(user.email))] if user is not None and smtp.is_configured() else []),
        Item(_("Invite your members"), _("One link can be for a whole group."), reverse("pages:admission"), has_invited),
        Item(_("Back up your board"), _("Download a backup, and keep it elsewhere."), reverse("staff:backup"), has_backup),
    ]


def _has_open_invitation() -> bool:
    return admission.unused().filter(makes_staff=False).exclude(delivery=Delivery.FAILED).exists()


def _has_several_people() -> bool:
    """An invitation that was revoked, has expired or never arrived has brought nobody. Sample accounts have no password."""
    return User.objects.exclude(password__startswith=UNUSABLE_PASSWORD_PREFIX)[:2].count() > 1
