"""Views for changing a name: one's own, or anybody's for staff."""

from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods, require_POST
from servicekit.rest.problems import BadInput, NotFound

from board_web.accounts import renaming
from board_web.accounts.models import User
from board_web.club.personal.forms import NameForForm, NameForm
from board_web.shared.ui.errors import nobody
from board_web.shared.ui.forms import explain
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff, signed_in


@sensitive_post_parameters("password")
@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def change(request: HttpRequest, user: User) -> HttpResponse:
    """Change the user's name after checking the password. After a change, the page says when the next one is allowed."""
    form = NameForm(request.POST or None, initial={"name": user.name})
    if form.is_confirmed_by(user, request.META["REMOTE_ADDR"]):
        try:
            renaming.change_own(user, form.cleaned_data["name"])
            return see_other(reverse("personal:rename"))
        except BadInput as error:
            form.add_error("name", explain(error.code, error.problem))
        except NotFound:
            return nobody(request)
    return form_page(request, "personal/name.html", form, next_change_at=renaming.next_change_at(user))


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def change_for(request: HttpRequest, user: User, user_id: int) -> HttpResponse:
    """Let staff change a name. The address has the id, so that a form that is sent twice still finds the account."""
    person = User.objects.filter(id=user_id).first()
    if person is None:
        return nobody(request)
    form = NameForForm(request.POST or None, initial={"name": person.name})
    if form.is_valid():
        try:
            renaming.change_as_staff(person, form.cleaned_data["name"], by=user, reason=form.cleaned_data["reason"])
            return see_other(reverse("moderation:account", args=[person.name]))
        except BadInput as error:
            form.add_error("name", explain(error.code, error.problem))
        except NotFound:
            return nobody(request)
    return form_page(request, "personal/name_for.html", form, person=person)


@require_POST
@signed_in
def dismiss_notice(request: HttpRequest, user: User) -> HttpResponse:
    renaming.dismiss_notice(user, request.POST.get("shown_name", ""))
    return see_other(reverse("personal:rename"))
