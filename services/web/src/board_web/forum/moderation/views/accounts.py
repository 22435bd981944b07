"""Staff pages for accounts: finding one, suspending it, removing what it wrote, and granting staff rights."""

from django.db.models import Q
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils import timezone
from django.utils.translation import gettext as _
from django.views.decorators.http import require_http_methods, require_safe
from servicekit.rest.problems import NotFound

from board_web.accounts import former_names, profiles, selectors, standing
from board_web.accounts.models import User
from board_web.forum.moderation import erase_choice, removals
from board_web.forum.moderation.forms import CHOOSE, SuspendForm
from board_web.forum.moderation.models import Removal
from board_web.shared.ui.errors import nobody
from board_web.shared.ui.forms import ReasonForm
from board_web.shared.ui.own_writes import OwnWrites
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff

ACCOUNTS = 30


@require_safe
@for_staff
def find(request: HttpRequest, user: User) -> HttpResponse:
    """Redirect to the account with the given name, or list the newest, suspended and staff accounts."""
    name = request.GET.get("name", "")
    if person := former_names.owner_of(name):
        return see_other(reverse("moderation:account", args=[person.name]))
    if name and selectors.imported_authors_named(name).exists():
        return no_account(request, name)
    suspended = User.objects.exclude(suspended_reason="").filter(Q(suspended_until=None) | Q(suspended_until__gt=timezone.now()))
    lists = {
        _("Newest accounts"): User.objects.order_by("-id")[:ACCOUNTS],
        _("Recently suspended"): suspended.order_by("-suspended_at")[:ACCOUNTS],
        _("Staff"): User.objects.filter(is_staff=True).order_by("id")[:ACCOUNTS],
    }
    # One query fills the cache for all avatars.
    selectors.people_of(account.id for accounts in lists.values() for account in accounts)
    context = {"lists": lists, "name": name, "has_imported_authors": selectors.imported_authors().exists()}
    return render(request, "moderation/accounts.html", context)


def no_account(request: HttpRequest, name: str) -> HttpResponse:
    """Answer staff who ask for a name that no account has: with the imported authors of this name, or else with 404."""
    match list(selectors.imported_authors_named(name)[:2]):
        case []:
            return nobody(request)
        case [author]:
            return see_other(reverse("staff:author", args=[author.id]))
        case _:
            return see_other(reverse("staff:authors", query={"q": name}))


@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def show(request: HttpRequest, user: User, name: str) -> HttpResponse:
    """Show `person`'s account to the staff member `user`, with one form to suspend it and one for all other changes."""
    person = former_names.owner_of(name)
    if person is None:
        return no_account(request, name)
    is_suspension = request.POST.get("action") == "suspend"
    suspension = SuspendForm(request.POST if is_suspension else None)
    change = ReasonForm(request.POST if request.method == "POST" and not is_suspension else None, auto_id="change_%s")
    form = suspension if is_suspension else change
    try:
        if suspension.is_valid():
            _suspend(request, user, person, suspension)
        if change.is_valid():
            _change(request.POST.get("action"), user, person, change)
    except standing.LastStaff:
        form.add_error(None, _("This is the last member of staff. Make somebody else staff first."))
    except NotFound:
        return nobody(request)
    if form.is_valid():  # `_suspend` and `_change` may have added errors.
        # A user who has just given up their staff rights may no longer see this page.
        page = "pages:person" if person == user and not person.is_staff else "moderation:account"
        return see_other(reverse(page, args=[person.name]))
    context = {"person": person, "suspension": suspension, "change": change}
    return form_page(request, "moderation/account.html", form, removal=Removal.objects.filter(user=person).first(), **context)


def _suspend(request: HttpRequest, user: User, person: User, form: SuspendForm) -> None:
    if person == user:
        form.add_error(None, _("You cannot suspend yourself."))
        return
    standing.suspend(person, by=user, reason=form.cleaned_data["reason"], until=form.until())
    if not form.cleaned_data["remove"]:
        return
    if removals.start(person, by=user, reason=form.cleaned_data["reason"], erases_copies=erase_choice.erases_deleted(request)):
        OwnWrites(request.session).removed_all_of(person.id)  # Hides the posts from this staff user at once; the lists lag.


def _change(action: str | None, user: User, person: User, form: ReasonForm) -> None:
    reason = form.cleaned_data["reason"]
    if action == "unsuspend":
        standing.unsuspend(person, by=user, reason=reason)
        Removal.objects.filter(user=person).delete()
    elif action == "clear_profile":
        profiles.clear(person, by=user, reason=reason)
    elif action in ("grant_staff", "revoke_staff"):
        standing.set_staff(person, action == "grant_staff", by=user, reason=reason)
    else:
        form.add_error(None, CHOOSE)
