"""The staff's settings page. This view saves only the site's mode; the page's other forms submit to their own views."""

from django.conf import settings
from django.core.exceptions import ValidationError
from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.utils.translation import gettext_lazy as _
from django.views.decorators.http import require_http_methods

from board_web.accounts.models import User
from board_web.base.site import mode
from board_web.base.site.current import current
from board_web.base.site.models import Mode
from board_web.forum.moderation.forms import OptionsField
from board_web.forum.moderation.views import boards, reading, site
from board_web.shared.clients import board
from board_web.shared.ui.forms import Form
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff


class ModeForm(Form):
    mode = OptionsField(
        _("Use this board for"),
        {
            Mode.CLUB.value: (_("A club"), _("Boards, members and mail, and nothing technical.")),
            Mode.LEARNER.value: (_("Learning"), _("Adds lessons and a live view of how the board works.")),
        },
    )

    def clean_mode(self) -> str:
        if fixed := mode.fixed_mode():  # The environment variable BOARD_MODE overrides the choice of staff.
            self.data = {"mode": fixed}  # So that the form shows the mode that is in force.
            raise ValidationError(_("This cannot be changed here."))
        if settings.DEBUG and self.cleaned_data["mode"] == Mode.CLUB:
            raise ValidationError(_("A club cannot have debug pages. First start the board without reloading."))
        return str(self.cleaned_data["mode"])


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def show(request: HttpRequest, user: User) -> HttpResponse:
    site_form = site.site_form()
    form = ModeForm(request.POST if request.method == "POST" else None, initial={"mode": mode.current_mode()})
    if form.is_valid():
        current.change(mode=form.cleaned_data["mode"])
        return see_other(reverse("staff:settings", query={"saved": "mode"}, fragment="mode"))
    board.boards.reload()  # Refreshes the cached list of boards from the article service.
    context = {
        "site_form": site_form,
        "access_form": reading.AccessForm(),
        "mode_variable": mode.fixed_mode() and f"BOARD_MODE={mode.fixed_mode()}",
        **boards.list_context(),
    }
    return form_page(request, "staff/settings.html", form, **context)
