"""The staff form for whether an author's deletion through the REST API keeps the comments of others.

The article service stores the setting and applies it.
"""

from django import forms
from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.utils.translation import gettext_lazy as _
from django.views.decorators.http import require_http_methods
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.clients.http import Refused, ask
from board_web.ui.forms import Form
from board_web.ui.responses import form_page, see_other
from board_web.ui.signed_in import for_staff


def keeps_comments_field() -> forms.BooleanField:
    """Return the checkbox, which is ticked unless its form has another initial value."""
    label = _("Keep other members’ comments when an author deletes a post in an app")
    return forms.BooleanField(label=label, required=False, initial=True)


class DeletionPolicyForm(Form):
    keeps_comments = keeps_comments_field()


def stored_form() -> DeletionPolicyForm:
    """Return the form with the stored setting. Its field is disabled while the article service does not tell it."""
    try:
        return DeletionPolicyForm(initial=ask("GET", _url()).body)
    except (Refused, Unavailable):
        form = DeletionPolicyForm()
        form.fields["keeps_comments"].disabled = True
        return form


def save(request: HttpRequest, user: User, *, next_url: str) -> HttpResponse:
    """Store the submitted checkbox and redirect. If that fails, show the form, so that the choice is not lost unnoticed."""
    form = DeletionPolicyForm(request.POST)
    if form.is_valid():
        try:
            ask("PUT", _url(), user=user, body=form.cleaned_data)
        except (Refused, Unavailable):
            form.add_error(None, _("This choice could not be saved. Please save it again in a moment."))
        else:
            return see_other(next_url)
    return form_page(request, "moderation/deletion_policy.html", form)


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def edit(request: HttpRequest, user: User) -> HttpResponse:
    if request.method != "POST":
        return form_page(request, "moderation/deletion_policy.html", stored_form())
    return save(request, user, next_url=reverse("staff:settings", query={"saved": "deletion"}, fragment="deletion"))


def _url() -> str:
    return f"{settings.ARTICLE_URL}/v1/deletion-policy"
