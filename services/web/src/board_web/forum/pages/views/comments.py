"""Views for comments: redirecting to a comment's place in its thread, writing, replying, editing and deleting.

A thread is shown in pages of COMMENTS comments. A `place` is a post's id and the cursor of the page that holds a comment (None
for the first page). `board` is the client of the other services, and `Composer` handles a form's preview and its warnings.
"""

import re
from contextlib import suppress
from http import HTTPStatus
from itertools import dropwhile, takewhile

from board_rules.reading.policy import EVERYBODY
from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse
from django.urls import reverse
from django.utils.translation import gettext as _
from django.views.decorators.http import require_http_methods, require_safe
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.forum.moderation import erase_choice, subjects
from board_web.forum.moderation.models import Kind
from board_web.forum.pages import audiences, new_comments
from board_web.forum.pages.composing import Composer
from board_web.forum.pages.corrections import correction_of
from board_web.forum.pages.forms import CommentCorrectionForm, CommentEditForm, CommentForm
from board_web.forum.pages.read_counts import seen_by, visit_of_author
from board_web.forum.pages.views.articles import COMMENTS
from board_web.forum.pictures.attaching import attach, note_posted
from board_web.shared.clients import board, reader
from board_web.shared.clients.http import Refused
from board_web.shared.clients.schemas import Article, Comment, CommentPlace
from board_web.shared.markup.quoting import quotation
from board_web.shared.ui import people
from board_web.shared.ui.errors import HIDDEN, is_about_the_post, post_is_locked
from board_web.shared.ui.forms import ReasonForm
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import signed_in, user_of

# `show_below` adds this query parameter if no page holds both a reply and its parent, so that `show` does not redirect back.
ALONE = "alone"
LAST = "1"  # The value of `?deleted=` if the deleted comment was the last on its page.
QUOTE, QUOTED_MAX = "quote", 500  # The query parameter that asks for a quotation, and its most characters.
SELECTED_MAX = 3000  # A quoted selection leaves room for an answer in the comment.


@require_safe
def show(request: HttpRequest, comment_id: int) -> HttpResponse:
    """Redirect to the thread's page with this comment. If its parent is on an earlier page, try a page that begins there."""
    place = board.comment_place(comment_id, page_size=COMMENTS, user=user_of(request))
    if place["cursor"] and ALONE not in request.GET:
        page = {comment["id"]: comment for comment in _page(request, place)}
        parent_id = page[str(comment_id)]["parent_id"] if str(comment_id) in page else None
        if parent_id is not None and parent_id not in page:
            return see_other(reverse("pages:comment-below", args=[comment_id, parent_id]))
    return see_other(_address(place, f"c{comment_id}"))


@require_safe
def show_below(request: HttpRequest, comment_id: int, parent_id: int) -> HttpResponse:
    """Redirect to a reply on a page that begins with its parent, unless too many comments lie between them."""
    place = board.comment_place(parent_id, page_size=1, user=user_of(request))  # Size 1 gives a cursor just before the parent.
    if any(comment["id"] == str(comment_id) for comment in _page(request, place)):
        return see_other(_address(place, f"c{comment_id}"))
    return see_other(reverse("pages:comment", args=[comment_id], query={ALONE: 1}))


@require_safe
def show_before(request: HttpRequest, comment_id: int) -> HttpResponse:
    """Redirect to the previous comment, which may be the last one of an earlier page."""
    place, page = _around(request, comment_id)
    earlier = list(takewhile(lambda comment: comment["id"] != str(comment_id), page))
    return see_other(reverse("pages:comment", args=[earlier[-1]["id"]]) if earlier else _thread_address(place["article_id"]))


@require_safe
def show_latest(request: HttpRequest, article_id: int) -> HttpResponse:
    last_id = board.last_comment_id(article_id, user_of(request))
    return see_other(reverse("pages:comment", args=[last_id]) if last_id else _thread_address(article_id))


@require_safe
def show_new(request: HttpRequest, article_id: int) -> HttpResponse:
    """Redirect to the first comment that is new to this member; with `?after=`, the first one after that cursor."""
    user, after = user_of(request), request.GET.get("after")
    seen = seen_by(user, article_id) if user is not None else None
    # The time of the previous visit comes from the URL, or else from the stored visit.
    since = new_comments.since_of(request) or (seen.until if seen is not None else None)
    with suppress(Unavailable):  # If the comment service is down, the post is still shown.
        if user is not None and since is None and (seen := visit_of_author(board.article(article_id, user=user), user)):
            since = seen.until
        if user is not None and since is not None:
            place = new_comments.first_unseen(article_id, user, since=since, seen=seen, cursor=after, page_size=COMMENTS)
            if place["comment_id"] is not None:
                return see_other(_address(place, f"c{place['comment_id']}", since=since))
    return see_other(reverse("pages:latest-comment", args=[article_id]) if after else _thread_address(article_id))


def _around(request: HttpRequest, comment_id: int) -> tuple[CommentPlace, list[Comment]]:
    """Return the position and the comments of a page that holds both this comment and the previous one.

    The service cannot page backwards. So if the comment is first on its page, retry with a page size that moves the boundaries.
    """
    for size in (COMMENTS, COMMENTS - 1, COMMENTS - 2):
        place = board.comment_place(comment_id, page_size=size, user=user_of(request))
        page = _page(request, place)
        is_first = bool(page) and page[0]["id"] == str(comment_id)
        if place["cursor"] is None or not is_first:
            break
    return place, page


def _page(request: HttpRequest, place: CommentPlace) -> list[Comment]:
    """Fetch the page of comments that begins at this position."""
    page = board.comments(int(place["article_id"]), page_size=COMMENTS, cursor=place["cursor"], user=user_of(request))
    return list(page["items"])


def _address(place: CommentPlace, fragment: str, **parameters: str) -> str:
    query = ({"after": place["cursor"]} if place["cursor"] else {}) | parameters
    return reverse("pages:article", args=[place["article_id"]], query=query, fragment=fragment)


def _thread_address(article_id: int | str) -> str:
    return reverse("pages:article", args=[article_id], fragment="comments")


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def write(request: HttpRequest, user: User, article_id: int) -> HttpResponse:
    """Post a comment, or a reply to the form's `parent_id`. A GET with `?quote` shows a form that quotes the post."""
    if request.method != "POST" and QUOTE in request.GET:
        people.add_names([article := board.article_source(article_id, user)])
        form = _quoting_form(request, article, reverse("pages:article", args=[article_id]))
        return form_page(request, "pages/reply.html", form, audience=audiences.of_post(article_id), article_id=article_id)
    if request.method != "POST":
        return see_other(_thread_address(article_id))
    form, parent_id = CommentForm(request.POST), request.POST.get("parent_id") or None
    attach(request, user, form)  # Stores the uploaded files, and appends their Markdown to the text.
    composer = Composer(request, user, form, audiences.of_post(article_id))
    if composer.may_publish:
        _require_article(article_id, user)
        try:
            comment = board.comment_write(user, article_id=article_id, parent_id=parent_id, **form.cleaned_data)
        except (Refused, Unavailable) as error:
            if isinstance(error, Refused) and is_about_the_post(error):  # It is deleted, hidden or locked: show an error page.
                raise
            if isinstance(error, Refused) and "parent_id" in error.fields:
                parent_id = None
                form.add_error(None, _("You cannot reply to this comment. Post your text again to add it as a new comment."))
            else:
                form.add_refusal(error)
        else:
            note_posted(user, form)  # Marks the text's pictures as in use.
            return see_other(reverse("pages:comment", args=[comment["id"]]))
    return composer.page("pages/reply.html", form, parent_id=parent_id, article_id=article_id)


def _require_article(article_id: int, user: User) -> None:
    """Raise Refused if the post does not exist or is hidden."""
    try:
        board.article_source(article_id, user)
    except Refused as refusal:
        if refusal.status == HTTPStatus.FORBIDDEN:
            raise Refused(HTTPStatus.FORBIDDEN, {"code": HIDDEN}) from refusal
        raise Refused(HTTPStatus.GONE, {}) from refusal
    except Unavailable:
        return  # The article service is down, so leave the check to the comment service.


@require_safe
@signed_in
def reply(request: HttpRequest, user: User, comment_id: int) -> HttpResponse:
    """Show the reply form, which submits to `write`. With `?quote`, the text begins with a quotation of the comment."""
    parent = board.comment(comment_id, user)
    people.add_names([parent])
    context = {"parent": parent, "parent_id": parent["id"], "article_id": parent["article_id"]}
    form = _quoting_form(request, parent, reverse("pages:comment", args=[comment_id]))
    return form_page(request, "pages/reply.html", form, audience=audiences.of_post(parent["article_id"]), **context)


def _quoting_form(request: HttpRequest, quoted: Article | Comment, address: str) -> CommentForm:
    """Begin the text with the quotation that `?quote` asks for. Even staff and its author cannot quote a hidden text."""
    if QUOTE not in request.GET or quoted.get("deleted") or quoted.get("hidden_reason"):
        return CommentForm()
    bounds = re.fullmatch("([0-9]{1,7})-([0-9]{1,7})", request.GET[QUOTE])  # `?quote=START-END` is a selection.
    selection, limit = (range(*map(int, bounds.groups())), SELECTED_MAX) if bounds else (None, QUOTED_MAX)
    text = quotation(quoted["content"], author=quoted["writer"], address=address, limit=limit, selection=selection)
    return CommentForm(initial={"content": text})


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def edit(request: HttpRequest, user: User, comment_id: int) -> HttpResponse:
    """Edit a comment. After a conflicting edit, the other version is shown below the form."""
    newer_version = correction = None
    if request.method != "POST" or user.is_staff:  # The comment service itself checks what a member submits.
        comment = board.comment(comment_id, user)
        if comment["deleted"]:
            raise Http404
        correction = correction_of(comment, user)
        if not user.is_staff and board.current_article(int(comment["article_id"]), user)["locked"]:
            return post_is_locked(request)
    form_class = CommentCorrectionForm if correction else CommentEditForm
    if request.method != "POST":
        form = form_class(initial=comment)
    else:
        form = form_class(request.POST)
        attach(request, user, form)
    composer = Composer(request, user, form, _audience_of_comment(comment_id, user), correction)
    if composer.may_publish and (correction is None or correction.copy_uploads(form)):
        try:
            board.comment_edit(user, comment_id, **form.cleaned_data)
            note_posted(user, form)
            if correction:
                correction.note_saved()
                erase_choice.carry_out(request, user, Kind.COMMENT, comment_id)
            return see_other(reverse("pages:comment", args=[comment_id]))
        except Unavailable as error:
            form.add_refusal(error)
        except Refused as refusal:
            if is_about_the_post(refusal):
                raise
            newer_version = refusal.problem.get("current")  # A version conflict's response includes the stored comment.
            if newer_version is not None:
                form = form_class(request.POST.dict() | {"version": newer_version["version"]})
            form.add_refusal(refusal)
    return composer.page("pages/edit_comment.html", form, comment_id=comment_id, newer=newer_version, correction=correction)


def _audience_of_comment(comment_id: int, user: User) -> str | None:
    """Return who may read the comment, or None if that cannot be determined. Saving it then reports the error."""
    if reader.scope().policy.is_public:
        return EVERYBODY
    try:
        return audiences.of_post(board.comment(comment_id, user)["article_id"])
    except (Refused, Unavailable):
        return None


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def delete(request: HttpRequest, user: User, comment_id: int) -> HttpResponse:
    """Delete a comment after confirmation, and redirect to a notice in its former place in the thread."""
    comment = board.comment(comment_id, user)
    if comment["deleted"]:
        raise Http404
    is_mine = comment["writer_id"] == str(user.id)
    if not user.is_staff and not is_mine:
        raise PermissionDenied
    form = ReasonForm(request.POST if request.method == "POST" else None)
    if form.is_valid():
        place, page = _around(request, comment_id)
        later_comments = list(dropwhile(lambda other: other["id"] != str(comment_id), page))[1:]
        if is_mine:
            board.comment_delete(user, comment_id)
            erase_choice.carry_out(request, user, Kind.COMMENT, comment_id)
        else:
            erases_copies = erase_choice.erases_deleted(request)
            subjects.delete(Kind.COMMENT, comment, by=user, reason=form.cleaned_data["reason"], erases_copies=erases_copies)
        if later_comments and later_comments[0]["parent_id"] == str(comment_id):
            # A comment with replies stays in the thread as a placeholder, so no notice is needed.
            return see_other(_address(place, f"c{comment_id}"))
        return see_other(_address(place, "deleted", deleted=later_comments[0]["id"] if later_comments else LAST))
    back = reverse("pages:comment", args=[comment_id])
    hide_url = None if is_mine or comment.get("hidden_reason") else reverse("moderation:comment", args=[comment_id])
    return form_page(request, "pages/delete.html", form, comment=comment, back=back, is_mine=is_mine, hide_url=hide_url)
