"""The page on which staff turn their second factor on and off. It stays in force for somebody who is no longer staff."""

from django.contrib.auth import update_session_auth_hash
from django.http import HttpRequest, HttpResponse
from django.views.decorators.cache import never_cache
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods

from board_web.accounts import second_factor
from board_web.accounts.models import User
from board_web.base.site.current import current
from board_web.shared.ui.errors import staff_only
from board_web.shared.ui.forms import WRONG_CODE, CodeForm
from board_web.shared.ui.responses import form_page, see_other
from board_web.shared.ui.signed_in import signed_in

KEY = "new_second_factor"  # The session entry with the offered key, so that it stays the same when a phone reloads the page.
TEMPLATE = "personal/second_factor.html"


@sensitive_post_parameters("password", "code")
@never_cache
@require_http_methods(["GET", "HEAD", "POST"])
@signed_in
def change(request: HttpRequest, user: User) -> HttpResponse:
    if (factor := second_factor.of(user)) is None:
        return _turn_on(request, user) if user.is_staff else staff_only(request)
    form = CodeForm(request.POST if "off" in request.POST else None)  # Reloading the recovery codes must not turn it off.
    if form.is_confirmed_by(user, request.META["REMOTE_ADDR"]):
        second_factor.turn_off(user)
        update_session_auth_hash(request, user)
        return see_other(request.path)
    return form_page(request, TEMPLATE, form, is_on=True, left=len(factor.recovery_hashes.split()))


def _turn_on(request: HttpRequest, user: User) -> HttpResponse:
    import segno  # noqa: PLC0415 - only this page needs its memory

    form, secret = CodeForm(request.POST or None), request.session.setdefault(KEY, second_factor.new_secret())
    if form.is_confirmed_by(user, request.META["REMOTE_ADDR"]):
        if codes := second_factor.turn_on(user, secret, form.cleaned_data["code"]):
            del request.session[KEY]
            update_session_auth_hash(request, user)
            return form_page(request, TEMPLATE, form, codes="\n".join(codes))
        form.add_error("code", WRONG_CODE)
    totp = second_factor.totp(secret)
    link = totp.provisioning_uri(user.name, issuer_name=current.site.name.replace(":", " "))  # Apps split the label at a colon.
    return form_page(request, TEMPLATE, form, key=totp.secret, link=link, picture=segno.make(link).svg_data_uri(light="white"))
