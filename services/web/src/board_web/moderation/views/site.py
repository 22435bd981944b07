"""The board's rules, and the page on which staff write them, its name and its tagline."""

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils.translation import gettext_lazy as _
from django.views.decorators.http import require_http_methods, require_safe

from board_web.accounts.models import User
from board_web.site.current import current
from board_web.site.models import NAME_MAX, RULES_MAX, TAGLINE_MAX
from board_web.ui.forms import Form, TextField, WholeField
from board_web.ui.responses import form_page, see_other
from board_web.ui.signed_in import for_staff


class SiteForm(Form):
    """The rules are its `content`, which pages about errors give back."""

    site_name = WholeField(label=_("Site name"), max_length=NAME_MAX, help_text=_("At the top of every page."))
    tagline = WholeField(label=_("Tagline"), max_length=TAGLINE_MAX, required=False, help_text=_("One line on the home page."))
    content = TextField(label=_("Rules"), max_length=RULES_MAX, rows=14)
    content.required = False
    content.help_text = _("Shown at sign-up and on their own page. They are formatted like a post.")


@require_safe
def show_rules(request: HttpRequest) -> HttpResponse:
    return render(request, "moderation/rules.html")


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def edit(request: HttpRequest, user: User) -> HttpResponse:
    site = current.load()
    form = SiteForm(request.POST or None, initial={"site_name": site.name, "tagline": site.tagline, "content": site.rules})
    if form.is_valid():
        given = form.cleaned_data
        current.save(name=given["site_name"], tagline=given["tagline"], rules=given["content"].rstrip())
        return see_other(reverse("moderation:site", query={"saved": 1}))
    return form_page(request, "moderation/site.html", form)
