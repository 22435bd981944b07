"""Error pages and Django's error handlers. If the failed request carried a user's text, the page gives it back.

`Refused` is a 4xx response of another service. `sender_of` tells whether a form was submitted from this site. With `alone`, a
page is rendered without the context processors, and so without the database or service that may have failed.
"""

import logging
import re
import shutil
import sys
from contextlib import suppress
from http import HTTPStatus
from typing import Any

from board_rules.text_limits import COMMENT_MAX, CONTENT_MAX
from django.conf import settings
from django.core.exceptions import DisallowedHost, RequestDataTooBig, TooManyFieldsSent
from django.db import Error, OperationalError
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.middleware.csrf import get_token
from django.template.loader import render_to_string
from django.urls import is_valid_path
from django.utils.translation import get_language
from django.utils.translation import gettext as _
from servicekit.rest import problems
from servicekit.runtime.outages import is_database_outage

from board_web.shared.clients import reader
from board_web.shared.clients.http import Refused
from board_web.shared.ui.forms import Form
from board_web.shared.ui.senders import Sender, sender_of

log = logging.getLogger(__name__)
API = "/v1/"
# The comment service's error code for any request about a hidden post.
HIDDEN = "article_hidden"
# The error code for changes to a locked post and its comments.
LOCKED = "article_locked"
# Form fields with these prefixes are secret, and are never sent back.
NOT_TEXT = ("csrfmiddlewaretoken", "password", "new_password", "code", "login-")
# The WSGI environment key with the error code of a rejected upload, whose body was truncated (`pictures.receiving`).
CUT = "board.cut"
DISK_FULL = re.compile("disk is full|No space left on device")  # As SQLite says it, and as PostgreSQL and the system do.
FULL_BYTES = 1 << 20  # A disk with less free space counts as full.


def has_lost_files(request: HttpRequest) -> bool:
    """Return whether the request had uploaded files, which a page that offers the form again cannot keep."""
    return bool(request.FILES or request.META.get(CUT))


def _page(request: HttpRequest, status: int, title: str, text: str, *, alone: bool = False) -> HttpResponse:
    """Render an error page. If the request carried a text, the page includes it, so that it is not lost."""
    if "content" in request.POST and sender_of(request) != Sender.ANOTHER_SITE:  # Only after a 5xx can resending help.
        return resend_page(request, title, status=status, alone=alone, is_final=status < HTTPStatus.INTERNAL_SERVER_ERROR)
    return _render(request, "pages/error.html", {"title": title, "text": text}, status, alone=alone)


def _render(request: HttpRequest, template: str, context: dict[str, Any], status: int, *, alone: bool) -> HttpResponse:
    """Render a page. A form that may come from another site must get no CSRF token, so the menu, which has one, is left out."""
    if alone or sender_of(request) != Sender.THIS_BOARD:
        page = render_to_string(template, context | {"language": get_language()})
    else:
        page = render_to_string(template, context, request)
    return HttpResponse(page, status=status)


def is_about_the_post(refusal: Refused) -> bool:
    """Return whether a comment was rejected because its post is deleted, hidden or locked, so that editing would not help."""
    return refusal.status == HTTPStatus.GONE or refusal.problem.get("code") in (HIDDEN, LOCKED)


def post_is_locked(request: HttpRequest) -> HttpResponse:
    return _page(request, 403, _("This post is locked."), _("It takes no new comments or edits."))


def refused(request: HttpRequest, refusal: Refused) -> HttpResponse:
    """Render the error page for a service's 4xx response that the view did not handle."""
    if refusal.status == HTTPStatus.GONE:
        return _page(request, 410, _("This post was deleted."), _("The author or a moderator deleted it."))
    # A 400 here comes from an edited URL, because forms show their own errors.
    if refusal.status in (HTTPStatus.NOT_FOUND, HTTPStatus.BAD_REQUEST):
        return _nothing_here(request)
    if refusal.problem.get("code") == LOCKED:
        return post_is_locked(request)
    if refusal.status == HTTPStatus.FORBIDDEN and (request.method != "POST" or is_about_the_post(refusal)):
        # A post that the reader may not access gives 404, so a 403 means that a moderator has hidden it.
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
    return _page(request, 403, _("You don't have permission to do this."), _("Only the author and staff can edit or delete it."))


def staff_only(request: HttpRequest) -> HttpResponse:
    return _page(request, 403, _("Only for staff"), _("Your account is not one of this board's staff."))


def not_accepted(request: HttpRequest) -> HttpResponse:
    """Render the error page for a CSRF failure, for callers that do not offer the form again with `resend_page`."""
    if sender_of(request) == Sender.ANOTHER_SITE:
        return _page(request, 403, _("This form came from another site."), _("Nothing has been changed."))
    return _page(request, 403, _("This page has expired."), _("Go back, reload the page and try again."))


def unavailable(request: HttpRequest) -> HttpResponse:
    title, text = _("This page is not available right now."), _("Nothing has been lost. Please try again in a moment.")
    if _is_disk_full(sys.exception()):
        title = _("The server's disk is full.")
        text = _("Nothing has been lost, but nobody can write or log in until the server's owner frees some space.")
    response = _page(request, 503, title, text, alone=True)
    response["Retry-After"] = "1"
    return response


def _is_disk_full(error: BaseException | None) -> bool:
    """Look for a full disk in the exception chain, and then measure the board's own, as another service's 503 gives no cause."""
    if error is not None:
        is_named = isinstance(error, OperationalError | OSError) and DISK_FULL.search(str(error))
        return bool(is_named) or _is_disk_full(error.__context__)
    with suppress(OSError):
        return shutil.disk_usage(settings.DATA_DIRECTORY).free < FULL_BYTES
    return False


def _database_error(error: BaseException | None) -> Error | None:
    """Look for a database error in the exception chain. Django reports a session that it cannot save as a bad request."""
    return error if error is None or isinstance(error, Error) else _database_error(error.__context__)


def bad_request(request: HttpRequest, exception: Exception) -> HttpResponse:
    """Django's handler400. The request may be unreadable, so its body is not accessed again."""
    error = _database_error(exception)
    if is_database_outage(error):
        return unavailable(request)
    if error is not None and error.__cause__ is not None:  # Without a driver's error, the session was only deleted meanwhile.
        return server_error(request)
    text = _("Please go back and try again.")
    if isinstance(exception, DisallowedHost):
        text = _("%(host)s is not an allowed host name. Set BOARD_PUBLIC_URL. Under Compose or by hand, ALLOWED_HOSTS works too.")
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
    """Render the 415 page for a POST whose body is not a form."""
    text = _("Pages accept only forms (application/x-www-form-urlencoded or multipart/form-data). Send JSON to the REST API.")
    return _render(request, "pages/error.html", {"title": _("Bad request."), "text": text}, 415, alone=True)


def forbidden(request: HttpRequest, exception: Exception) -> HttpResponse:
    """Django's handler403."""
    return _not_allowed(request)


def not_found(request: HttpRequest, exception: Exception) -> HttpResponse:
    """Django's handler404. A URL with a superfluous trailing slash is redirected."""
    if request.path.startswith(API):
        return problems.not_found(request, exception)
    bare_path = request.path.rstrip("/")
    if bare_path != request.path and is_valid_path(bare_path):
        query = request.META.get("QUERY_STRING", "")
        return HttpResponseRedirect(f"{bare_path}?{query}" if query else bare_path)
    return _nothing_here(request)


def nobody(request: HttpRequest) -> HttpResponse:
    """Render the 404 page for an unknown user name."""
    return _page(request, 404, _("User not found."), _("Please check the spelling of the name."))


def server_error(request: HttpRequest) -> HttpResponse:
    """Django's handler500."""
    if request.path.startswith(API):
        return problems.server_error(request)
    if is_database_outage(_database_error(sys.exception())):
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
    """Render the submitted form so that one click sends it again, with the `login` fields if the user was logged out.

    The text is only shown for copying if it would be rejected again (`is_final`), or if it may come from another site.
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
