"""The two responses to a submitted form: a redirect after success, or the form again with its errors."""

from http import HTTPStatus
from typing import Any

from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import render
from django.utils.functional import Promise

from board_web.shared.ui.forms import Form

# The query string that makes a list confirm a deletion.
DELETED = "deleted=1"


def see_other(address: str | Promise) -> HttpResponseRedirect:
    """Redirect with status 303, so that reloading does not submit the form again."""
    return HttpResponseRedirect(str(address), status=HTTPStatus.SEE_OTHER)


def form_page(request: HttpRequest, template: str, form: Form, **context: Any) -> HttpResponse:
    """Render a form, with status 422 if it has errors, or 429 if a rate limit rejected it."""
    status = HTTPStatus.UNPROCESSABLE_ENTITY if form.errors else HTTPStatus.OK
    response = render(request, template, {"form": form, **context}, status=status)
    if form.retry_after is not None:
        response.status_code, response["Retry-After"] = HTTPStatus.TOO_MANY_REQUESTS, form.retry_after
    return response
