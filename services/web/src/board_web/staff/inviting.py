"""The page on which staff invite the people of a member list. The preview's form carries them, so that no list is stored."""

import secrets

from django.core.exceptions import ValidationError
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils.crypto import salted_hmac
from django.utils.translation import gettext as _
from django.views.decorators.cache import never_cache
from servicekit.outbox.publishing import now

from board_web.accounts import admission, standing
from board_web.accounts.models import Delivery, Invitation, User
from board_web.accounts.set_up import digest_of
from board_web.deployment import absolute
from board_web.mail import smtp
from board_web.site.current import current
from board_web.site.models import Step
from board_web.staff import member_list, spreadsheets
from board_web.ui.responses import see_other
from board_web.ui.signed_in import for_staff

PAGE = "staff/member_list.html"


@never_cache
@for_staff
def upload(request: HttpRequest, user: User) -> HttpResponse:
    """Show the form, the preview of an uploaded file, or the links of a confirmed preview."""
    if (is_closed := admission.mode() == admission.CLOSED) or request.method != "POST":
        return render(request, PAGE, {"error": is_closed and _("Invitations do not work while sign-up is closed.")})
    if "key" in request.POST:
        links = _invite(request, user, request.POST["key"])
        return render(request, PAGE, {"links": links}) if links else see_other(reverse("pages:admission", fragment="unused"))
    file = request.FILES.get("file")  # It is missing if the server has cut off a huge upload.
    try:
        rows = list(member_list.understand(spreadsheets.read(file.read(spreadsheets.BYTES_MAX + 1) if file else None)))
    except ValidationError as error:
        return render(request, PAGE, {"error": error.message}, status=422)
    return render(request, PAGE, {"rows": rows, "count": len(member_list.check(rows)), "key": secrets.token_hex()})


def _invite(request: HttpRequest, user: User, key: str) -> list[tuple[str, str]]:
    """Invite the selected people, and return the names and the links that staff pass on."""
    selected = [str(value).split(" ", 1) for field, value in request.POST.items() if field.startswith("person-")]
    rows = list(member_list.understand({"": dict(enumerate([["email", "name"], *selected], 1))}))  # This validates them again.
    # The codes follow from the form's key, so that a second tap or a reload shows the same links although none is stored.
    codes = {row: salted_hmac("member list", key + row.email + row.name, algorithm="sha256").hexdigest()[:32] for row in rows}
    shared = {"created_by": user, "expires_at": now() + admission.PERSONAL_LIFETIME, "language": request.LANGUAGE_CODE}
    to_address = Delivery.LINK if smtp.load() is None else Delivery.WAITING
    with standing.deciding(user, by=user):  # It locks the staff's rows, so two confirmations run one after the other.
        for row in member_list.check(rows):
            own = {"note": row.name, "email": row.email, "delivery": to_address if row.email else Delivery.LINK}
            Invitation.objects.get_or_create(digest=digest_of(codes[row]), defaults=shared | own)
    current.mark_saved(Step.INVITED)
    digests = set(admission.unused().filter(delivery=Delivery.LINK).values_list("digest", flat=True))
    start = absolute(request, reverse("pages:sign-up", query={"invitation": ""}))
    return [(row.name or row.email, start + code) for row, code in codes.items() if digest_of(code) in digests]
