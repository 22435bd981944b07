"""The page on which staff invite the people of a member list.

The preview's form carries the people, and the file for reading it again with staff's answers, so that no list is stored.
"""

import base64
import secrets
import zlib
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from urllib.parse import urlencode

from django import forms
from django.core.exceptions import ValidationError
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils.crypto import salted_hmac
from django.utils.text import normalize_newlines
from django.utils.translation import gettext as _
from django.utils.translation import gettext_lazy
from django.views.decorators.cache import never_cache
from servicekit.outbox.publishing import now

from board_web.accounts import admission, standing
from board_web.accounts.models import INVITATION_MESSAGE_MAX, Delivery, Invitation, User
from board_web.accounts.set_up import digest_of
from board_web.base.deployment import absolute
from board_web.base.site.current import current
from board_web.base.site.models import Step
from board_web.club.staff import list_preview, member_list, spreadsheets
from board_web.club.staff.member_list import Row
from board_web.forum.mail import smtp
from board_web.shared.ui.forms import Form
from board_web.shared.ui.responses import see_other
from board_web.shared.ui.signed_in import for_staff

PAGE = "staff/member_list.html"
PACKED_MAX = 500_000  # Half of what the fields of a form may have. Staff select a larger file again to update its preview.


class MessageForm(Form):
    message = forms.CharField(
        label=gettext_lazy("Personal message"),
        required=False,
        max_length=INVITATION_MESSAGE_MAX,
        help_text=gettext_lazy("Optional, such as why the club is moving. It is in each invitation mail, as plain text."),
        widget=forms.Textarea({"rows": 4, "dir": "auto"}),
    )


@dataclass(frozen=True)
class _File:
    name: str
    content: bytes

    def packed(self) -> str:
        """Return the content as the value of a hidden field, or "" if it is too large."""
        packed = base64.urlsafe_b64encode(zlib.compress(self.content)).decode()
        return packed if len(packed) <= PACKED_MAX else ""


@never_cache
@for_staff
def upload(request: HttpRequest, user: User) -> HttpResponse:
    """Show the form, the preview of an uploaded file, or the links of a confirmed preview."""
    if admission.mode() == admission.CLOSED:
        return render(request, PAGE, {"error": _("Invitations do not work while sign-up is closed.")})
    if request.method != "POST":
        return render(request, PAGE)
    # A browser counts a line break as one character, but sends two.
    form = MessageForm({"message": normalize_newlines(request.POST.get("message", ""))})
    if "key" not in request.POST or not form.is_valid():
        return _preview(request, form)
    if _serialized(_answers(request)) != request.POST.get("previewed", ""):
        return _preview(request, form, _("Nobody is invited yet, because you changed a choice. Check the new preview."))
    links = _invite(request, user, form.cleaned_data["message"])
    if links:
        return render(request, PAGE, {"links": links})
    return see_other(reverse("pages:admission", fragment="unused"))


def _answers(request: HttpRequest) -> dict[str, str]:
    return {name: str(value) for name, value in request.POST.items() if name.startswith(list_preview.ANSWER_PREFIX) and value}


def _serialized(answers: dict[str, str]) -> str:
    return urlencode(sorted(answers.items()))


def _preview(request: HttpRequest, form: MessageForm, notice: str = "") -> HttpResponse:
    try:
        file = _file(request)
        preview = list_preview.build(file.content, file.name, _answers(request))
    except ValidationError as error:
        kept = {"message": form.data["message"]}
        if error.code == "again":
            kept |= _answers(request)
        return render(request, PAGE, {"error": error.message, "kept": kept}, status=HTTPStatus.UNPROCESSABLE_ENTITY)
    people = member_list.check(preview.rows)
    context = {
        "error": notice,
        "form": form,
        "groups": preview.groups,
        "previewed": _serialized(preview.answers()),
        "file_name": file.name,
        "packed": file.packed(),
        "rows": sorted(preview.rows, key=_attention_first),
        "count": len(people),
        "doubted": sum(1 for person in people if person.doubt),
        "key": secrets.token_hex(),
    }
    return render(request, PAGE, context, status=HTTPStatus.OK if form.is_valid() else HTTPStatus.UNPROCESSABLE_ENTITY)


def _attention_first(row: Row) -> tuple[bool, str, bool]:
    """Sort the rows that are left out first, grouped by their reason, and then those that are not preselected."""
    return not row.problem, row.problem, not row.doubt


def _file(request: HttpRequest) -> _File:
    """Return the uploaded file, or the one that the preview has carried. Raises ValidationError."""
    limit = spreadsheets.BYTES_MAX + 1
    uploaded = request.FILES.get("file")
    if uploaded:
        file = _File(uploaded.name or "", uploaded.read(limit))
    elif "packed" in request.POST:
        file = _File(request.POST.get("file_name", ""), _unpack(request.POST["packed"], limit))
    else:
        raise ValidationError(spreadsheets.TOO_LARGE)  # The server has cut off a huge upload.
    if len(file.content) > spreadsheets.BYTES_MAX:
        raise ValidationError(spreadsheets.TOO_LARGE)
    return file


def _unpack(packed: str, limit: int) -> bytes:
    decompressor = zlib.decompressobj()
    with suppress(ValueError, zlib.error):
        content = decompressor.decompress(base64.urlsafe_b64decode(packed), limit)
        if decompressor.eof:
            return content
    raise ValidationError(_("Select the same file again, to read it with your choices."), code="again")


def _invite(request: HttpRequest, user: User, message: str) -> list[tuple[str, str]]:
    """Invite the selected people, and return the names and the links that staff pass on."""
    people = _selected(request)
    codes = {person: _code(request.POST["key"], person) for person in people}
    sends_mail = smtp.load() is not None
    with standing.deciding(user, by=user):  # It locks the staff's rows, so two confirmations run one after the other.
        invitations = [
            Invitation(
                digest=digest_of(codes[person]),
                note=person.name,
                email=person.email,
                delivery=Delivery.WAITING if sends_mail and person.email else Delivery.LINK,
                message=message,
                language=request.LANGUAGE_CODE,
                created_by=user,
                expires_at=now() + admission.PERSONAL_LIFETIME,
            )
            for person in member_list.check(people)
        ]
        Invitation.objects.bulk_create(invitations, ignore_conflicts=True)  # A form that is sent again has the same codes.
    current.mark_saved(Step.INVITED)
    return _links_to_pass_on(request, codes)


def _selected(request: HttpRequest) -> list[Row]:
    """Return the people whom staff have ticked. Reading them as a list validates them again."""
    table = [["email", "name"]]
    for name, value in request.POST.items():
        if name.startswith("person-"):
            table.append(str(value)[: spreadsheets.CELL_MAX].split(" ", 1))
    return list(member_list.understand({"": dict(enumerate(table, 1))}))


def _code(key: str, person: Row) -> str:
    """Derive a code from the form's key, so that a second tap or a reload shows the same link although none is stored."""
    digest = salted_hmac("member list", key + person.email + person.name, algorithm="sha256").digest()
    return digest[: admission.CODE_BYTES].hex()


def _links_to_pass_on(request: HttpRequest, codes: dict[Row, str]) -> list[tuple[str, str]]:
    not_mailed = set(admission.unused().filter(delivery=Delivery.LINK).values_list("digest", flat=True))
    links = []
    for person, code in codes.items():
        if digest_of(code) in not_mailed:
            path = reverse("pages:sign-up", query={"invitation": code})
            links.append((person.name or person.email, absolute(request, path)))
    return links
