"""Views for the member list, name suggestions, profile pictures, editing one's profile, and approving accounts."""

from django import forms
from django.core.paginator import Paginator
from django.db.models import Q
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import get_object_or_404, render
from django.urls import reverse
from django.utils.translation import gettext_lazy as _
from django.views.decorators.http import require_http_methods, require_POST, require_safe
from servicekit.db.ordering import CodePointOrder
from servicekit.rest.problems import NotFound

from board_web.accounts import profiles, standing
from board_web.accounts.models import ABOUT_MAX, Profile, User
from board_web.accounts.name_keys import TYPED_MAX
from board_web.forum.members import finding
from board_web.forum.pictures import thumbnails
from board_web.forum.pictures.receiving import require_whole
from board_web.forum.pictures.refusals import NotTaken
from board_web.shared.ui.errors import nobody
from board_web.shared.ui.forms import Form, TextField
from board_web.shared.ui.reading import accepts_tokens, reader_of
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff, signed_in

PAGE_SIZE = 30
FILTERS = {"staff": Q(is_staff=True), "waiting": Q(is_waiting=True)}


class ProfileForm(Form):
    about = TextField(
        label=_("About you"),
        max_length=ABOUT_MAX,
        rows=4,
        required=False,
        help_text=_("Everybody who can read this site sees it."),
    )
    picture = forms.FileField(label=_("Picture"), required=False, widget=forms.FileInput({"accept": "image/*"}))
    remove = forms.BooleanField(label=_("Remove my picture"), required=False)


def _query(request: HttpRequest) -> str:
    """Return the search text without NUL, which PostgreSQL rejects."""
    return request.GET.get("q", "").replace("\0", "").strip()[:TYPED_MAX]


@require_safe
def show_list(request: HttpRequest) -> HttpResponse:
    """List members. Staff also see suspended and waiting accounts, and can search the invitation notes."""
    query, show = _query(request), request.GET.get("show", "")
    if request.user.is_staff:
        found = User.objects.filter(finding.name_contains(query) | Q(invitation_note__icontains=query))
    else:
        found = finding.active().filter(finding.name_contains(query))
    found = found.filter(FILTERS.get(show, Q())).select_related("profile").defer("profile__picture")
    page = Paginator(found.order_by(CodePointOrder("folded_name")), PAGE_SIZE).get_page(request.GET.get("page"))
    return render(request, "members/list.html", {"page": page, "query": query, "show": show if show in FILTERS else ""})


@require_safe
def suggest(request: HttpRequest) -> HttpResponse:
    """Return `{"names": [...]}` for the editor's completion of @mentions."""
    return JsonResponse({"names": finding.suggestions(_query(request))})


@accepts_tokens
@require_safe
def show_picture(request: HttpRequest, user_id: int, picture_hash: str) -> HttpResponse:
    reader = reader_of(request)
    owners = User.objects.all() if reader is not None and reader.is_staff else finding.active()
    profile = get_object_or_404(Profile, user__in=owners.filter(id=user_id), picture_hash=picture_hash)
    return HttpResponse(bytes(profile.picture), content_type="image/webp", headers={"Cache-Control": "private, max-age=3600"})


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def edit(request: HttpRequest, user: User) -> HttpResponse:
    if request.method != "POST":
        about = Profile.objects.filter(user=user).values_list("about", flat=True).first()
        return form_page(request, "members/edit.html", ProfileForm(initial={"about": about}))
    form = ProfileForm(request.POST, request.FILES)
    if form.is_valid():
        try:
            require_whole(request)  # Raises NotTaken (upload rejected) if the middleware has cut the request short.
            picture = b"" if form.cleaned_data["remove"] else None  # Empty bytes remove the picture, and None keeps it.
            if upload := form.cleaned_data["picture"]:
                picture = thumbnails.square_of(user, upload.file)
            profiles.change(user, about=form.cleaned_data["about"].strip(), picture=picture)
            return see_other(reverse("pages:person", args=[user.name]))
        except NotTaken as refusal:
            form.add_error("picture", refusal.problem)
        except NotFound:
            return nobody(request)  # The 404 page for an unknown user.
    elif form.cleaned_data.get("picture"):  # A page cannot fill in a file input.
        form.add_error("picture", _("The picture has not been saved. Choose it again."))
    return form_page(request, "members/edit.html", form)


@require_POST
@for_staff
def approve(request: HttpRequest, user: User, user_id: int) -> HttpResponse:
    try:
        standing.approve(User.objects.get(id=user_id), by=user)
    except (User.DoesNotExist, NotFound):
        return nobody(request)
    if "overview" in request.GET:  # The button was on the staff's overview page.
        return see_other(reverse("staff:overview"))
    return see_other(reverse("members:list", query={"show": "waiting"}))
