"""Staff pages for imported authors: finding one, giving the texts to a member, and erasing them."""

from typing import Any

from django.core.paginator import Paginator
from django.db.models.functions import Lower
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, render
from django.urls import reverse
from django.utils.translation import gettext as _
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods, require_safe
from servicekit.db.ordering import CodePointOrder
from servicekit.rest.problems import NotFound, Unavailable

from board_web.accounts.models import User
from board_web.clients import writings
from board_web.clients.http import Refused
from board_web.importing import authors, claims, counts, erasing, holds
from board_web.importing.models import NAME_MAX, Author
from board_web.personal.forms import DeleteForForm
from board_web.ui.notices import notice
from board_web.ui.responses import form_page, see_other
from board_web.ui.signed_in import for_staff

PAGE_SIZE = 50
TEXTS_SHOWN = 10  # Of each kind. They are enough to recognize a person, and the search finds the others.


@require_safe
@for_staff
def show_all(request: HttpRequest, user: User) -> HttpResponse:
    """List the authors who are no member's, or those of them with a part of a name."""
    query = request.GET.get("q", "").replace("\0", " ").strip()[:NAME_MAX]
    found = Author.objects.filter(member_id=None, name__icontains=query).order_by(CodePointOrder(Lower("name")), "pk")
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
    if author.member_id is not None:
        member = get_object_or_404(User, id=author.member_id)
        return see_other(reverse("moderation:account", args=[member.name]))
    candidates = claims.candidates_for(author)
    if "member" in request.POST:
        return _give(request, author, candidates)
    form = DeleteForForm(request.POST or None)
    if form.is_confirmed_by(user, request.META["REMOTE_ADDR"]):
        return _erase(request, author, user, form.cleaned_data["reason"])
    of_address = authors.sharing(authors.Identity.of_author(author).address_key)
    return form_page(
        request,
        "staff/author.html",
        form,
        author=author,
        candidates=candidates,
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
    return {"posts": posts[:TEXTS_SHOWN], "comments": comments[:TEXTS_SHOWN]}


def _give(request: HttpRequest, author: Author, candidates: list[User]) -> HttpResponse:
    for member in candidates:
        if str(member.id) == request.POST["member"]:
            claims.assign(author, member)
            return see_other(request.path)
    text = _("Only a member who has confirmed this author's address can get the texts.")
    return notice(request, _("Nothing was changed."), text, (request.path, author.name), 409)


def _erase(request: HttpRequest, author: Author, staff: User, reason: str) -> HttpResponse:
    try:
        erasing.author_erase(author, by=staff, reason=reason)
    except NotFound:
        return see_other(request.path)  # That page shows what has become of the author.
    return see_other(reverse("staff:authors", query={"erased": "1"}))
