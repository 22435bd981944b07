"""Shared by the forms for posts and comments: the preview, and warnings that the author must confirm once (ADR 0116).

A warning says that the text's readers cannot open a linked file, or that a mentioned member cannot read the text.
"""

from http import HTTPStatus
from typing import Any

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render

from board_web.accounts.models import User
from board_web.forum.pages.audiences import Readers, Warnings
from board_web.forum.pages.corrections import Correction
from board_web.shared.ui.forms import Form
from board_web.shared.ui.responses import form_page

PREVIEW = "preview"  # The name of the preview button.
# With this value of PREVIEW, the editor's script requests only the warnings.
WARNINGS_ONLY = "warnings"
WARNED = "warned"  # The hidden field with the digest of the warnings that the writer has been shown.


def preview_of(request: HttpRequest, form: Form) -> str | None:
    """Return the text to preview, or None unless the preview button was pressed and the text is valid."""
    return form.cleaned_data.get("content") if PREVIEW in request.POST else None


class Composer:
    """Decides whether a submitted text may be published. `audience` is who will read it, or None if that is unknown."""

    def __init__(
        self, request: HttpRequest, user: User, form: Form, audience: str | None, correction: Correction | None = None
    ) -> None:
        self._request, self._audience, self._warnings = request, audience, Warnings([])
        is_valid = form.is_valid()
        if form.is_bound and audience is not None:
            texts = form.cleaned_data
            readers = Readers(request, user, audience, correction.author_id if correction else None)
            self._warnings = readers.warnings(texts.get("content", ""), texts.get("title", ""))
        is_sent = is_valid and PREVIEW not in request.POST
        has_unseen_warnings = bool(self._warnings.sentences) and self._warnings.digest not in request.POST.getlist(WARNED)
        self._is_held = is_sent and has_unseen_warnings  # The text is valid, but waits for the author's confirmation.
        self.may_publish = is_sent and not has_unseen_warnings

    def page(self, template: str, form: Form, **context: Any) -> HttpResponse:
        """Render the form with its errors, its warnings and its preview."""
        if self._request.POST.get(PREVIEW) == WARNINGS_ONLY:
            return render(self._request, "pages/_warnings.html", {"warnings": self._warnings})
        preview = preview_of(self._request, form)
        context |= {"audience": self._audience, "warnings": self._warnings, "is_held": self._is_held, "preview": preview}
        response = form_page(self._request, template, form, **context)
        if self._is_held:
            response.status_code = HTTPStatus.UNPROCESSABLE_ENTITY
        return response
