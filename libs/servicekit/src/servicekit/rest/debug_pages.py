"""Decides who gets Django's debug pages under BOARD_DEBUG, and keeps passwords out of them."""

import re
from collections.abc import Callable
from http import HTTPStatus
from types import FrameType
from typing import Any

from django.core.exceptions import DisallowedHost
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseBadRequest, HttpResponseForbidden
from django.views.debug import SafeExceptionReporterFilter

from servicekit.config import debug_mode
from servicekit.rest import problems

_LOGIN_IN_URL = re.compile(r"(?<=://)\S*@")
_SECRET_VARIABLE = re.compile("password|secret|token|private_key|authorization|credentials", re.IGNORECASE)


class DebugPagesMiddleware:
    """Must come first: Django's own response to a forbidden host name is a debug page with all settings."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        try:
            request.get_host()
        except DisallowedHost:
            return HttpResponseBadRequest("In debug mode, open the board at localhost or 127.0.0.1.\n", content_type="text/plain")
        if not debug_mode.is_local_client(request.META.get("REMOTE_ADDR", "")):
            return HttpResponseForbidden("In debug mode, only this machine may use the board.\n", content_type="text/plain")
        response = self._get_response(request)
        is_missing_page = response.status_code == HTTPStatus.NOT_FOUND and "text/html" in response.get("Content-Type", "")
        if is_missing_page and request.path.startswith("/v1/") and not problems.wants_debug_page(request):
            return _as_problem(request, response)
        return response


def _as_problem(request: HttpRequest, page: HttpResponse) -> HttpResponse:
    """Return the 404 that a program gets outside debug mode, with the headers that other middleware has added to the page."""
    problem = problems.not_found(request, Http404())
    for name, value in page.items():
        if not name.startswith("Content-"):
            problem[name] = value
    return problem


class SecretsFilter(SafeExceptionReporterFilter):
    """Also hides the mail server, logins in URLs, and local variables named as secrets. People paste these pages into forums."""

    def is_active(self, request: HttpRequest | None) -> bool:
        return True  # Django ignores `sensitive_variables` and `sensitive_post_parameters` in debug mode.

    def cleanse_setting(self, key: int | str, value: Any) -> Any:
        if key in ("SMTP", "CSRF_COOKIE") or str(key).startswith(("session_", "csrf_")):  # Other local boards' cookies come too.
            return self.cleansed_substitute
        if isinstance(value, str):
            value = _LOGIN_IN_URL.sub(f"{self.cleansed_substitute}@", value)
        return super().cleanse_setting(key, value)

    def get_post_parameters(self, request: HttpRequest | None) -> dict[str, Any]:
        return self._without_secrets(super().get_post_parameters(request))

    def get_traceback_frame_variables(self, request: HttpRequest | None, tb_frame: FrameType) -> Any:
        variables = dict(super().get_traceback_frame_variables(request, tb_frame))
        return self._without_secrets(variables).items()

    def _without_secrets(self, values: dict[str, Any]) -> dict[str, Any]:
        cleansed: dict[str, Any] = {}
        for name, value in values.items():
            if _SECRET_VARIABLE.search(name):
                cleansed[name] = self.cleansed_substitute
            elif type(value) is dict:  # Such as headers or a form's fields. `isinstance` would evaluate a lazy object.
                cleansed[name] = self.cleanse_setting("", value)
            else:
                cleansed[name] = value
        return cleansed
