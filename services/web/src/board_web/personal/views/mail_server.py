"""The page on which staff set, test or turn off the SMTP server. Its form is also a section of the page with all settings."""

from django.http import HttpRequest, HttpResponse
from django.views.decorators.cache import never_cache
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods

from board_web.accounts.models import User
from board_web.personal.server_form import ServerForm
from board_web.ui.responses import form_page, see_other
from board_web.ui.signed_in import for_staff


@sensitive_post_parameters("password", "password_of_server")
@never_cache
@require_http_methods(["GET", "HEAD", "POST"])
@for_staff
def change(request: HttpRequest, user: User) -> HttpResponse:
    form = ServerForm(request.POST if request.method == "POST" else None, user)
    if form.apply(user, request.META["REMOTE_ADDR"]):  # Sends a test message and stores the server, or turns mail off.
        return see_other(f"{request.path}?{'off' if form.turns_off else 'sent'}=1")
    return form_page(request, "personal/mail_server.html", form)
