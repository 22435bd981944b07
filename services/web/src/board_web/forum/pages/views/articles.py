"""Views for a single post (article): reading it with its comments, writing, editing, deleting and liking.

`board` is the client of the other services; `thread_reading` has what a post's page shares with the REST API. Reads
lag behind writes, so `OwnWrites` keeps the visitor's recent changes in the session and merges them in. `Composer` handles a
form's preview and its warnings about the audience (who may read the text).
"""

import uuid
from datetime import timedelta
from http import HTTPStatus

from board_events.fields import post_texts
from django.conf import settings
from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.template.loader import render_to_string
from django.urls import reverse
from django.utils import timezone
from django.views.decorators.http import require_http_methods, require_safe
from servicekit.envelope import format_time
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.forum.counting.reading import readers
from board_web.forum.moderation import erase_choice, subjects
from board_web.forum.moderation.models import Kind
from board_web.forum.notifications.clearing import clear_thread
from board_web.forum.pages import audiences, new_comments, thread_reading
from board_web.forum.pages.composing import Composer
from board_web.forum.pages.corrections import correction_of
from board_web.forum.pages.forms import ArticleForm, CommentForm, CorrectionForm, EditForm
from board_web.forum.pages.guest_pages import share_with_guests
from board_web.forum.pages.poll_form import initial_of
from board_web.forum.pages.shared_thread import SharedThread
from board_web.forum.pages.templatetags.board import option_label
from board_web.forum.pages.views import polls
from board_web.forum.pictures.attaching import attach, note_posted
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused
from board_web.shared.clients.schemas import Article, Comment, ThreadPage
from board_web.shared.ui import people
from board_web.shared.ui.errors import post_is_locked
from board_web.shared.ui.forms import ReasonForm
from board_web.shared.ui.own_writes import OwnWrites
from board_web.shared.ui.responses import DELETED, form_page, see_other
from board_web.shared.ui.signed_in import signed_in, user_of

COMMENTS = 100  # The page size of a thread.
PARTICIPANTS_MAX = 16
JUST_COMMENTED = timedelta(minutes=10)  # For this long after a comment, "back" must not put its text into the box again.


@require_safe
def show(request: HttpRequest, article_id: int) -> HttpResponse:
    """Show a post with a page of its comments. Guests share the whole page, and members the services' responses."""
    user, own_writes = user_of(request), OwnWrites(request.session)
    cursor = request.GET.get("after")
    if own_writes.has_deleted(article_id):
        raise Refused(HTTPStatus.GONE, {})
    cache = SharedThread(request, user, article_id, cursor, from_read_view=True)
    article, comments = _read(cache, article_id, cursor, user, own_writes)
    if not article.get("hidden_reason"):
        readers.reads(request, article_id, article["writer_id"])  # Counts the view.
    if cursor and comments is not None and not comments["items"]:
        # The comments of this page have been deleted, so go to the thread's last comment.
        return see_other(reverse("pages:latest-comment", args=[article_id]))
    thread = thread_reading.for_reader(article, comments, user)
    texts = thread.texts
    audience = audiences.of_board(article["board_id"])
    if user is not None:
        user_id = str(user.id)
        _add_warnings(audiences.Readers(request, user, audience), [item for item in texts if item["writer_id"] == user_id])
    context = {
        "article": article,
        "audience": audience,
        "board": (article_board := board.boards.by_id(article["board_id"])),
        "may_write": user is not None and article_board is not None and board.may_write(user, article_board),
        "comments": comments,
        "participants": lambda: _participants(texts),
        "is_saved": thread.is_saved,
        "new": new_comments.visit(request, user, article, comments) if user is not None and comments is not None else {},
        "is_later_page": cursor is not None,
        "is_mine": user is not None and str(user.id) == article["writer_id"],
        "is_closed": thread.is_closed,
        "has_just_commented": user is not None and comments is not None and _has_just_commented(user, comments["items"]),
        # The visitor wrote the post a while ago, but its Kafka `event` has still not reached the service for reading.
        "is_late": article.get("event") is None and own_writes.is_late(article_id),
        # These are lazy: the template calls them only if it needs them.
        "form": CommentForm,
        "poll": lambda: polls.for_page(request, article_id),
        "key": uuid.uuid4,
    }
    if settings.SESSION_COOKIE_NAME in request.COOKIES:  # `clear_thread` marks the notifications about this post as read.
        return render(request, "pages/article.html", context | clear_thread(request, user, article_id, comments))
    return share_with_guests(request, render(request, "pages/article.html", context), *cache.groups, view_of=article_id)


def _has_just_commented(user: User, comments: list[Comment]) -> bool:
    since = format_time(timezone.now() - JUST_COMMENTED)
    return any(comment["writer_id"] == str(user.id) and comment["created_at"] > since for comment in comments)


def _participants(texts: list[Article | Comment]) -> list[Article | Comment]:
    """Return one item for each author whose name the page shows, up to PARTICIPANTS_MAX."""
    text_per_author = {text["writer_id"]: text for text in texts if not text.get("deleted")}.values()
    return [text for text in text_per_author if people.has_name(text) and not text["is_blocked"]][:PARTICIPANTS_MAX]


def _add_warnings(readers: audiences.Readers, own_texts: list[Article | Comment]) -> None:
    """Repeat the form's warnings on the user's own texts: a post may have been moved since, or written through the REST API."""
    for text in own_texts:
        warnings = readers.warnings(text.get("content") or "", str(text.get("title", "")))
        if warnings.sentences:
            text["warning"] = render_to_string("pages/_warnings.html", {"warnings": warnings})


def _read(
    cache: SharedThread, article_id: int, cursor: str | None, user: User | None, own_writes: OwnWrites
) -> tuple[Article, ThreadPage | None]:
    """Fetch the post and a page of its comments, which is None while their service is down. Raises Refused or Unavailable."""
    # If this visitor has just edited or moderated the post, skip the cache and ask for at least the versions that they wrote.
    version, moderation_version = own_writes.version_of(article_id), own_writes.version_of(article_id, "moderation_version")

    def get_article() -> Article:
        cached = None if version or moderation_version else cache.article(user)
        return cached or board.article(article_id, user=user, at_least=version, moderation_at_least=moderation_version)

    def get_comments() -> ThreadPage:
        return board.comments(article_id, page_size=COMMENTS, cursor=cursor, user=user)

    article, comments = thread_reading.fetch(cache, user, get_article, get_comments)
    return own_writes.complete(article), comments  # `complete` merges in the visitor's newer changes.


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def write(request: HttpRequest, user: User, slug: str) -> HttpResponse:
    """Write a post. The board in the URL is only preselected, and only if the user may post there."""
    url_board = board.boards.by_slug(slug)
    if url_board is None:
        raise Http404
    offered = board.boards.for_people()  # The boards in the menu.
    offered = offered if url_board in offered else [*offered, url_board]
    choices = [(item["slug"], option_label(item)) for item in offered if board.may_write(user, item)]
    audience_by_slug = {item["slug"]: audiences.of_board(item["id"]) for item in offered}
    form = ArticleForm(request.POST or None, choices, slug, audience_by_slug)
    attach(request, user, form)  # Stores the uploaded files, and appends their Markdown to the text.
    composer = Composer(request, user, form, audience_by_slug.get(request.POST.get("board", "")))
    if composer.may_publish:
        values = form.cleaned_data
        chosen_board = board.boards.by_slug(values.pop("board"))
        assert chosen_board is not None, "the form knows the boards"
        try:
            article = board.article_write(user, board_id=chosen_board["id"], **values)
        except (Refused, Unavailable) as error:
            form.add_refusal(error)
        else:
            OwnWrites(request.session).wrote(article)
            note_posted(user, form)  # Marks the text's pictures as in use.
            return see_other(reverse("pages:article", args=[article["id"]]))
    return composer.page("pages/write.html", form, board=url_board)


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def edit(request: HttpRequest, user: User, article_id: int) -> HttpResponse:
    """Edit a post. After a conflicting edit, the other version is shown below the form, and submitting again replaces it."""
    newer_version = correction = None
    if request.method != "POST" or user.is_staff:  # The article service itself checks what a member submits.
        article = board.article_source(article_id, user)  # From the article service, which never lags.
        correction = correction_of(article, user)
        if article["locked"] and not user.is_staff:
            return post_is_locked(request)
    form_class = CorrectionForm if correction else EditForm
    if request.method != "POST":
        title = "" if article.get("is_emptied") else article["title"]
        form = form_class(initial=dict(article) | {"title": title} | initial_of(article.get("poll")))
    else:
        form = form_class(request.POST)
        attach(request, user, form)
    composer = Composer(request, user, form, audiences.of_post(article_id), correction)
    if composer.may_publish and (correction is None or correction.copy_uploads(form)):
        try:
            OwnWrites(request.session).wrote(board.article_edit(user, article_id, **form.cleaned_data))
            note_posted(user, form)
            if correction:
                correction.note_saved()
                erase_choice.carry_out(request, user, Kind.ARTICLE, article_id)
            return see_other(reverse("pages:article", args=[article_id]))
        except Unavailable as error:
            form.add_refusal(error)
        except Refused as refusal:
            newer_version = refusal.problem.get("current")  # A version conflict's response includes the stored post.
            is_same_poll = initial_of((newer_version or {}).get("poll")) == initial_of(form.cleaned_data.get("poll"))
            if newer_version is not None and is_same_poll and post_texts(newer_version) == post_texts(form.cleaned_data):
                return see_other(reverse("pages:article", args=[article_id]))  # The same form was sent twice.
            if newer_version is not None:
                form = form_class(request.POST.dict() | {"version": newer_version["version"]})
                people.add_names([newer_version])  # An emptied post gets its translated title.
            form.add_refusal(refusal)
    return composer.page("pages/edit.html", form, article_id=article_id, newer=newer_version, correction=correction)


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def delete(request: HttpRequest, user: User, article_id: int) -> HttpResponse:
    """Delete a post after confirmation. An author's deletion keeps other members' comments, and leaves reports open."""
    article = board.article_source(article_id, user)
    article_board = board.boards.by_id(article["board_id"])
    is_mine = article["writer_id"] == str(user.id)
    if not user.is_staff and not is_mine:
        raise PermissionDenied
    form = ReasonForm(request.POST if request.method == "POST" else None)
    if form.is_valid():
        if not is_mine:
            erases_copies = erase_choice.erases_deleted(request)
            subjects.delete(Kind.ARTICLE, article, by=user, reason=form.cleaned_data["reason"], erases_copies=erases_copies)
        else:
            emptied = board.article_withdraw(user, article_id)
            erase_choice.carry_out(request, user, Kind.ARTICLE, article_id)
            if emptied:
                OwnWrites(request.session).wrote(emptied)
                return see_other(reverse("pages:article", args=[article_id]))
        OwnWrites(request.session).deleted(article_id)
        return see_other(
            f"{reverse('pages:board', args=[article_board['slug']])}?{DELETED}"
            if article_board is not None
            else reverse("pages:home")
        )
    people.add_names([article])
    back = reverse("pages:article", args=[article_id])
    hide_url = None if is_mine or article.get("hidden_reason") else reverse("moderation:article", args=[article_id])
    return form_page(request, "pages/delete.html", form, article=article, back=back, is_mine=is_mine, hide_url=hide_url)


@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def like(request: HttpRequest, user: User, article_id: int) -> HttpResponse:
    """Like a post, or unlike it with `liked=0`. A GET, as after logging in, only redirects to the button."""
    if request.method == "POST":
        OwnWrites(request.session).liked(board.like(user, article_id, liked=request.POST.get("liked") != "0"))
    return see_other(reverse("pages:article", args=[article_id], fragment="like"))
