"""Staff pages for imported authors: finding one, giving the texts to a member or taking them back, and erasing them."""

from typing import Any

from django.core.paginator import Paginator
from django.db.models import OuterRef, Subquery
from django.db.models.functions import Lower
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, render
from django.urls import reverse
from django.utils.translation import gettext as _
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods, require_safe
from servicekit.db.ordering import CodePointOrder
from servicekit.rest.fields import parse_id
from servicekit.rest.problems import NotFound, Unavailable

from board_web.accounts import selectors
from board_web.accounts.models import User
from board_web.club.importing import authors, claims, counts, erasing, giving, holds
from board_web.club.importing.models import NAME_MAX, Author
from board_web.club.personal.forms import DeleteForForm
from board_web.shared.clients import writings
from board_web.shared.clients.http import Refused
from board_web.shared.ui import people
from board_web.shared.ui.notices import notice
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import for_staff

PAGE_SIZE = 50
TEXTS_SHOWN = 10  # Of each kind. They are enough to recognize a person, and the search finds the others.


@require_safe
@for_staff
def show_all(request: HttpRequest, user: User) -> HttpResponse:
    """List all authors, or those with a part of a name, each with the member who has the texts."""
    query = request.GET.get("q", "").replace("\0", " ").strip()[:NAME_MAX]
    member_name = Subquery(User.objects.filter(id=OuterRef("member_id")).values("name"))
    found = Author.objects.filter(name__icontains=query).annotate(member_name=member_name)
    found = found.exclude(member_id__isnull=False, member_name__isnull=True)  # These are being erased with their accounts.
    found = found.order_by(CodePointOrder(Lower("name")), "pk")
    context = {
        "page": Paginator(found, PAGE_SIZE).get_page(request.GET.get("page")),
        "query": query,
        "is_import_unfinished": holds.has_unfinished_entries() or Author.objects.filter(is_importing=True).exists(),
    }
    return render(request, "staff/authors.html", context)


@sensitive_post_parameters("password")
@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def show(request: HttpRequest, user: User, writer_id: int) -> HttpResponse:
    """Show an author, with one form that gives the texts to a member and one that erases them."""
    author = get_object_or_404(Author.objects.select_related("user"), pk=writer_id)
    if "member" in request.POST:
        return _give(request, author, user)
    if "take_from" in request.POST:
        return _take_back(request, author, user)
    if author.member_id is not None:
        member = get_object_or_404(User, id=author.member_id)
        return render(request, "staff/author_claimed.html", {"author": author, "member": member})
    if "to" in request.GET:
        return _confirm_giving(request, author)
    form = DeleteForForm(request.POST or None)
    if form.is_confirmed_by(user, request.META["REMOTE_ADDR"]):
        return _erase(request, author, user, form.cleaned_data["reason"])
    of_address = authors.sharing(authors.Identity.of_author(author).address_key)
    return form_page(
        request,
        "staff/author.html",
        form,
        author=author,
        candidates=[] if author.was_taken_back else claims.candidates_for(author),
        others=of_address.exclude(pk=author.pk).order_by(CodePointOrder("name"))[:PAGE_SIZE],
        imported=counts.of_writers([author.user]),
        **_newest_texts(author),
    )


def _newest_texts(author: Author) -> dict[str, Any]:
    try:
        posts = next(writings.articles(author.user))
        comments = next(writings.comments(author.user))
    except (Refused, Unavailable):
        return {}  # The page says that the texts could not be counted, and an erasure needs no service.
    people.add_names(posts)  # An emptied post gets its translated title.
    return {"posts": posts[:TEXTS_SHOWN], "comments": comments[:TEXTS_SHOWN]}


def _confirm_giving(request: HttpRequest, author: Author) -> HttpResponse:
    member = selectors.user_by_name(request.GET["to"].strip())
    if member is None or member.is_waiting:
        text = _("No approved member has this name. Copy it from the list of members.")
        return notice(request, _("Nothing was changed."), text, (request.path, author.name), 404)
    context = {"author": author, "member": member, "imported": counts.of_writers([author.user])}
    return render(request, "staff/author_give.html", context)


def _give(request: HttpRequest, author: Author, staff: User) -> HttpResponse:
    try:
        giving.give(author, _approved_member(request.POST["member"]), by=staff)
    except NotFound:
        return _outdated(request, author)
    return see_other(request.path)


def _take_back(request: HttpRequest, author: Author, staff: User) -> HttpResponse:
    try:
        giving.take_back(author, _approved_member(request.POST["take_from"]), by=staff)
    except NotFound:
        return _outdated(request, author)
    return see_other(request.path)


def _approved_member(posted_id: str) -> User:
    member = User.objects.filter(id=parse_id(posted_id) or 0, is_waiting=False).first()
    if member is None:
        raise NotFound("account not found")
    return member


def _outdated(request: HttpRequest, author: Author) -> HttpResponse:
    text = _("The author or the member has changed meanwhile. Open the author's page again.")
    return notice(request, _("Nothing was changed."), text, (request.path, author.name), 409)


def _erase(request: HttpRequest, author: Author, staff: User, reason: str) -> HttpResponse:
    try:
        erasing.author_erase(author, by=staff, reason=reason)
    except NotFound:
        return see_other(request.path)  # That page shows what has become of the author.
    return see_other(reverse("staff:authors", query={"erased": "1"}))
