"""The web app manifest and icons for a phone's home screen. Browsers send no cookies for them, so everybody may read them."""

from django.http import Http404, HttpRequest, HttpResponse, JsonResponse
from django.urls import reverse
from django.views.decorators.http import require_safe

from board_web.base.site.current import current
from board_web.forum.mail.mail_html import ACCENTS
from board_web.forum.pictures import thumbnails


@require_safe
def manifest(request: HttpRequest) -> HttpResponse:
    site = current.site
    version = {"v": site.logo_hash or site.accent}  # Chrome updates an installed icon only when its URL changes.
    urls = {f"{side}x{side}": reverse("discovery:icon", args=[side], query=version) for side in (192, 512)}
    icons = [{"src": url, "sizes": sizes, "type": "image/png", "purpose": "any maskable"} for sizes, url in urls.items()]
    # "minimal-ui" keeps the browser's buttons for going back and reloading, which the pages do not have.
    found = {"name": site.name, "start_url": "/", "display": "minimal-ui", "theme_color": ACCENTS[site.accent], "icons": icons}
    return JsonResponse(found, content_type="application/manifest+json")


@require_safe
def icon(request: HttpRequest, side: int) -> HttpResponse:
    if side not in (180, 192, 512):  # The first is for iOS, and the others are for Android.
        raise Http404
    site = current.site
    return HttpResponse(thumbnails.app_icon(bytes(site.logo), side, ACCENTS[site.accent]), content_type="image/png")
