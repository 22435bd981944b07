"""Pages for what went wrong: what happened, what is kept, and the way on."""

import logging
import sys
from http import HTTPStatus
from typing import Any

from board_rules.text_limits import COMMENT_MAX, CONTENT_MAX
from django.conf import settings
from django.core.exceptions import DisallowedHost, RequestDataTooBig, TooManyFieldsSent
from django.db import OperationalError
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.middleware.csrf import get_token
from django.template.loader import render_to_string
from django.urls import is_valid_path
from django.utils.translation import get_language
from django.utils.translation import gettext as _
from servicekit.rest import problems

from board_web.clients import reader
from board_web.clients.http import Refused
from board_web.ui.forms import Form
from board_web.ui.senders import Sender, sender_of

log = logging.getLogger(__name__)
API = "/v1/"
# The code by which the comment service refuses everything about a hidden post.
HIDDEN = "article_hidden"
# And the one for changes of a locked post and its comments.
LOCKED = "article_locked"
# Fields of a form that must not be sent back, or whose names begin so.
NOT_TEXT = ("csrfmiddlewaretoken", "password", "new_password", "login-")
# In the environment of a request that Django gets only the beginning of: the code of the refusal.
CUT = "board.cut"


def has_lost_files(request: HttpRequest) -> bool:
    """Whether files came with it that no text has got."""
    return bool(request.FILES or request.META.get(CUT))


def _page(request: HttpRequest, status: int, title: str, text: str, *, alone: bool = False) -> HttpResponse:
    """What happened; a text that was sent comes back with it."""
    if "content" in request.POST and sender_of(request) != Sender.ANOTHER_SITE:
        return resend_page(request, title, status=status, alone=alone, is_final=status < HTTPStatus.INTERNAL_SERVER_ERROR)
    return _render(request, "pages/error.html", {"title": title, "text": text}, status, alone=alone)


def _render(request: HttpRequest, template: str, context: dict[str, Any], status: int, *, alone: bool) -> HttpResponse:
    """`alone`: without what a database or a service is needed for, such as the menu. They may be the trouble.

    So is every response to a form that may be of another site: the menu has a token as well.
    """
    if alone or sender_of(request) != Sender.THIS_BOARD:
        page = render_to_string(template, context | {"language": get_language()})
    else:
        page = render_to_string(template, context, request)
    return HttpResponse(page, status=status)


def is_about_the_post(refusal: Refused) -> bool:
    """Whether a comment was refused because its post is deleted, hidden or locked: no other text would be taken."""
    return refusal.status == HTTPStatus.GONE or refusal.problem.get("code") in (HIDDEN, LOCKED)


def refused(request: HttpRequest, refusal: Refused) -> HttpResponse:
    """A service said no, and the view had nothing better to say about it."""
    if refusal.status == HTTPStatus.GONE:
        return _page(request, 410, _("This post was deleted."), _("The author or a moderator deleted it."))
    # A bad request is one of an address that somebody changed: forms show what is wrong with them themselves.
    if refusal.status in (HTTPStatus.NOT_FOUND, HTTPStatus.BAD_REQUEST):
        return _nothing_here(request)
    if refusal.problem.get("code") == LOCKED:
        return _page(request, 403, _("This post is locked."), _("It takes no new comments or edits."))
    if refusal.status == HTTPStatus.FORBIDDEN and (request.method != "POST" or is_about_the_post(refusal)):
        # A private post gives 404, so this one is hidden.
        return _page(request, 403, _("This post was hidden by a moderator."), _("Its author can still read it."))
    if refusal.status == HTTPStatus.FORBIDDEN:
        return _not_allowed(request)
    log.warning("a service refused what the pages asked: %s", refusal)
    return _page(request, 502, _("Your request could not be completed."), _("Nothing has been changed."))


def _nothing_here(request: HttpRequest) -> HttpResponse:
    # A private page and a missing one look the same, so a guest is offered to log in on both.
    if request.method == "GET" and not reader.scope().policy.is_public and reader.user() is None:
        context = {"title": _("Page not found."), "text": _("It may be for members only."), "offers_log_in": True}
        return _render(request, "pages/error.html", context, 404, alone=False)
    text = _("The page may have been deleted, or the address may be wrong.")
    return _page(request, 404, _("Page not found."), text)


def _not_allowed(request: HttpRequest) -> HttpResponse:
    return _page(request, 403, _("You don't have permission to do this."), _("Only the author can edit or delete it."))


def staff_only(request: HttpRequest) -> HttpResponse:
    return _page(request, 403, _("Only for staff"), _("Your account is not one of this board's staff."))


def not_accepted(request: HttpRequest) -> HttpResponse:
    """For a form without a valid token that is not offered again."""
    if sender_of(request) == Sender.ANOTHER_SITE:
        return _page(request, 403, _("This form came from another site."), _("Nothing has been changed."))
    return _page(request, 403, _("This page has expired."), _("Go back, reload the page and try again."))


def unavailable(request: HttpRequest) -> HttpResponse:
    title, text = _("This page is not available right now."), _("Nothing has been lost. Please try again in a moment.")
    response = _page(request, 503, title, text, alone=True)
    response["Retry-After"] = "1"
    return response


def _is_database_outage(error: BaseException | None) -> bool:
    """For errors in middleware. Django reports a session that it cannot save as a bad request, with the cause as its context."""
    return error is not None and (isinstance(error, OperationalError) or _is_database_outage(error.__context__))


def bad_request(request: HttpRequest, exception: Exception) -> HttpResponse:
    """Django's handler400. The request itself may be unreadable, so nothing here looks at it again."""
    if _is_database_outage(exception):
        return unavailable(request)
    text = _("Please go back and try again.")
    if isinstance(exception, DisallowedHost):
        text = _("%(host)s is not an allowed host name. Set BOARD_PUBLIC_URL, or ALLOWED_HOSTS for a service run by hand.")
        text %= {"host": request.META.get("HTTP_HOST", "")}
    if isinstance(exception, TooManyFieldsSent):
        text = _("A form or an address may have at most %(count)s fields.") % {"count": settings.DATA_UPLOAD_MAX_NUMBER_FIELDS}
    if isinstance(exception, RequestDataTooBig):
        text = _("A post may have %(post)s characters, and a comment %(comment)s. Go back and shorten it.")
        context = {"title": _("This is too long."), "text": text % {"post": f"{CONTENT_MAX:,}", "comment": f"{COMMENT_MAX:,}"}}
        return _render(request, "pages/error.html", context, 413, alone=True)
    context = {"title": _("Bad request."), "text": text}
    return _render(request, "pages/error.html", context, 400, alone=True)


def no_form(request: HttpRequest) -> HttpResponse:
    """For a body that no browser's form sends."""
    text = _("Pages accept only forms (application/x-www-form-urlencoded or multipart/form-data). Send JSON to the REST API.")
    return _render(request, "pages/error.html", {"title": _("Bad request."), "text": text}, 415, alone=True)


def forbidden(request: HttpRequest, exception: Exception) -> HttpResponse:
    """Django's handler403."""
    return _not_allowed(request)


def not_found(request: HttpRequest, exception: Exception) -> HttpResponse:
    """Django's handler404. An address with a slash too many leads on."""
    if request.path.startswith(API):
        return problems.not_found(request, exception)
    shorter = request.path.rstrip("/")
    if shorter != request.path and is_valid_path(shorter):
        query = request.META.get("QUERY_STRING", "")
        return HttpResponseRedirect(f"{shorter}?{query}" if query else shorter)
    return _nothing_here(request)


def nobody(request: HttpRequest) -> HttpResponse:
    """For a name that no account has."""
    return _page(request, 404, _("User not found."), _("Please check the spelling of the name."))


def server_error(request: HttpRequest) -> HttpResponse:
    """Django's handler500."""
    if request.path.startswith(API):
        return problems.server_error(request)
    if _is_database_outage(sys.exception()):
        return unavailable(request)
    return _page(
        request, 500, _("Something went wrong."), _("The error has been logged. Please try again in a moment."), alone=True
    )


def resend_page(
    request: HttpRequest,
    title: str,
    login: Form | None = None,
    *,
    status: int = HTTPStatus.FORBIDDEN,
    alone: bool = False,
    is_final: bool = False,
) -> HttpResponse:
    """What was typed, to be sent again with one click; with fields to log in when that is what was missing.

    `is_final`: to be copied, because it would be refused again. So is what may have come from another site.
    """
    is_final = is_final or sender_of(request) != Sender.THIS_BOARD
    context = {
        "title": title,
        "typed": {name: value for name, value in request.POST.items() if not name.startswith(NOT_TEXT)},
        "login": login,
        "is_final": is_final,
        "has_lost_files": not is_final and has_lost_files(request),
        "has_cookies": settings.CSRF_COOKIE_NAME in request.COOKIES,
        "csrf_token": None if is_final else get_token(request),
    }
    return _render(request, "pages/kept.html", context, status, alone=alone)
