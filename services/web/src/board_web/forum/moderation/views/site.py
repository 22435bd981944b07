"""The page with the site's rules, and the staff form for its name, tagline, colour, logo, time zone and rules."""

import hashlib
from typing import Any

from django import forms
from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils.translation import gettext_lazy as _
from django.views.decorators.http import require_http_methods, require_safe

from board_web.accounts.models import User
from board_web.base.site.current import current
from board_web.base.site.models import NAME_MAX, RULES_MAX, TAGLINE_MAX, Accent, Step
from board_web.forum.moderation.forms import CHOOSE
from board_web.forum.pictures import thumbnails
from board_web.forum.pictures.receiving import require_whole
from board_web.forum.pictures.refusals import NotTaken
from board_web.shared.ui.forms import Form, TextField, WholeField, ZoneField
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff

ACCENT_NAMES = {
    Accent.PINE: _("Pine"),
    Accent.TEAL: _("Teal"),
    Accent.INDIGO: _("Indigo"),
    Accent.PLUM: _("Plum"),
    Accent.ROSE: _("Rose"),
    Accent.CLAY: _("Clay"),
    Accent.INK: _("Ink"),
}
# Maps each form field that is stored unchanged to its database column.
COLUMNS = {"site_name": "name", "tagline": "tagline", "accent": "accent", "content": "rules", "zone": "zone"}


class SiteForm(Form):
    """The site's settings. The rules are in `content`, because error pages show a field of that name so that it is not lost."""

    site_name = WholeField(label=_("Site name"), max_length=NAME_MAX, help_text=_("At most 40 characters."))
    tagline = WholeField(label=_("Tagline"), max_length=TAGLINE_MAX, required=False, help_text=_("One line on the home page."))
    accent = forms.ChoiceField(label=_("Colour"), choices=list(ACCENT_NAMES.items()), error_messages={"invalid_choice": CHOOSE})
    logo = forms.FileField(label=_("Logo"), required=False, widget=forms.FileInput({"accept": "image/*"}))
    logo.help_text = _("It is shown as high as a line of the header, so a square one without small letters works best.")
    remove_logo = forms.BooleanField(label=_("Remove the logo"), required=False)
    content = TextField(label=_("Rules"), max_length=RULES_MAX, rows=8, required=False)


def site_form(request: HttpRequest | None = None) -> SiteForm:
    """Build the form. Two page sections submit it, so a field that a POST leaves out keeps its stored value."""
    site = current.load()  # The site's settings row.
    stored = {field: getattr(site, column) for field, column in COLUMNS.items()} | {"zone": settings.TIME_ZONE}
    form = SiteForm(stored | request.POST.dict(), request.FILES) if request and request.POST else SiteForm(initial=stored)
    form.fields["zone"] = ZoneField()
    return form


@require_safe
def show_rules(request: HttpRequest) -> HttpResponse:
    return render(request, "moderation/rules.html")


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def edit(request: HttpRequest, user: User) -> HttpResponse:
    form = site_form(request)
    if form.is_valid():
        given = form.cleaned_data
        try:
            require_whole(request)  # Raises NotTaken (upload rejected) if the middleware has cut the request short.
            logo = _logo_columns(user, given)
        except NotTaken as refusal:
            form.add_error("logo", refusal.problem)
        else:
            current.change(**{column: given[field].rstrip() for field, column in COLUMNS.items() if field in request.POST} | logo)
            section = "look" if "site_name" in request.POST else "rules"
            if section == "look":
                current.mark_saved(Step.LOOK)  # Ticks this step of the site's set-up checklist.
            return see_other(reverse("staff:settings", query={"saved": section}, fragment=section))
    elif "logo" in request.FILES and "logo" not in form.errors:  # A page cannot fill in a file field.
        form.add_error("logo", _("Nothing has been saved, so choose the logo again."))
    return form_page(request, "moderation/site.html", form)


def _logo_columns(user: User, given: dict[str, Any]) -> dict[str, Any]:
    """Return the logo columns to update, or none if it is unchanged. Raises NotTaken if the upload is rejected."""
    if given["logo"]:
        logo = thumbnails.square_of(user, given["logo"].file, whole=True)
        return {"logo": logo, "logo_hash": hashlib.sha256(logo).hexdigest()[:16]}
    return {"logo": b"", "logo_hash": ""} if given["remove_logo"] else {}
