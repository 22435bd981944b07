"""Serves the board's logo."""

from django.http import Http404, HttpRequest, HttpResponse
from django.views.decorators.http import require_safe

from board_web.base.site.current import current


@require_safe
def show_logo(request: HttpRequest, logo_hash: str) -> HttpResponse:
    """Serve the logo to everybody, because it is also on the log-in page of a members-only site."""
    # `current.site` is this process's cached copy. Reload it for an unknown hash: another process may have stored a new logo.
    site = current.site if current.site.logo_hash == logo_hash else current.load()
    if site.logo_hash != logo_hash:
        raise Http404
    return HttpResponse(bytes(site.logo), content_type="image/webp", headers={"Cache-Control": "private, max-age=86400"})
