"""The two responses of every form: on to the page that shows what was done, or back with what is wrong."""

from http import HTTPStatus
from typing import Any

from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import render
from django.utils.functional import Promise

from board_web.ui.forms import Form

# In the address of the page that comes after a deletion, so that it says so.
DELETED = "deleted=1"


def see_other(address: str | Promise) -> HttpResponseRedirect:
    """A reload there sends nothing twice."""
    return HttpResponseRedirect(str(address), status=HTTPStatus.SEE_OTHER)


def form_page(request: HttpRequest, template: str, form: Form, **context: Any) -> HttpResponse:
    """The form, with the text and the errors when it was sent and refused."""
    status = HTTPStatus.UNPROCESSABLE_ENTITY if form.errors else HTTPStatus.OK
    response = render(request, template, {"form": form, **context}, status=status)
    if form.retry_after is not None:
        response.status_code, response["Retry-After"] = HTTPStatus.TOO_MANY_REQUESTS, form.retry_after
    return response
