"""Views that serve pictures and attachments, and accept the uploads that the editor's script sends."""

from http import HTTPStatus

from django.core.files.storage import default_storage
from django.http import FileResponse, Http404, HttpRequest, HttpResponse, HttpResponseBase, HttpResponseRedirect, JsonResponse
from django.utils.cache import get_conditional_response, patch_cache_control, patch_vary_headers
from django.views.decorators.http import require_POST, require_safe

from board_web.accounts.models import User
from board_web.forum.pictures import attaching, file_names, holds, receiving, thumbnails, uses
from board_web.forum.pictures.models import Picture, file_name
from board_web.forum.pictures.refusals import NotTaken
from board_web.shared.markup import picture_addresses
from board_web.shared.ui.reading import reader_of
from board_web.shared.ui.signed_in import user_of

PIECE_BYTES = 1 << 17  # The chunk size for streaming a file.
BROWSER_CACHE_SECONDS = 3600


@require_safe
def show(request: HttpRequest, name: str) -> HttpResponseBase:
    """Serve a picture, which only the reader's browser may cache. A forbidden picture gives 404, like a missing one."""
    return _cached_by_browser(_serve(request, picture_addresses.parse(request.path), name))


@require_safe
def show_thumbnail(request: HttpRequest, name: str) -> HttpResponseBase:
    """Serve the thumbnail to those who may see the picture. While none can be made, the picture itself stands in."""
    address = picture_addresses.parse(f"{picture_addresses.PREFIX}{name}")
    picture = Picture.objects.select_related("owner").filter(id=address.id).first() if address else None
    if picture is None or picture.address != address or not uses.may_see(picture, reader_of(request)):
        raise Http404
    content = thumbnails.thumbnail_of(picture)
    if content is None:
        return HttpResponseRedirect(picture.address.page_path)
    return _cached_by_browser(HttpResponse(content, content_type="image/webp"))


def _cached_by_browser(response: HttpResponseBase) -> HttpResponseBase:
    patch_cache_control(response, private=True, max_age=BROWSER_CACHE_SECONDS)
    # After a log-out the cookies differ, so the next person at this browser does not get the cached copy.
    patch_vary_headers(response, ("Cookie", "Authorization"))
    return response


@require_safe
def download(request: HttpRequest, name: str) -> HttpResponseBase:
    """Serve an attachment, always as a download, because nothing has checked its content."""
    # Staff can still download a deleted attachment that was reported. It has no row then, so the name in the URL is used.
    stored = Picture.objects.filter(id=address.id).first() if (address := picture_addresses.parse_file(request.path)) else None
    response = _serve(request, address, name)
    response["Content-Disposition"] = file_names.content_disposition(stored.name if stored else name)
    return response


def _serve(request: HttpRequest, address: picture_addresses.Address | None, name: str) -> HttpResponseBase:
    """Respond with the file at the parsed URL `address`, or with 404 if it is missing or the reader may not see it."""
    if address is None or (owner_id := _owner_if_visible(address, reader_of(request))) is None:
        raise Http404
    tag = f'"{name}"'  # A stored file never changes, so its name serves as the ETag.
    response: HttpResponseBase | None = get_conditional_response(request, tag)
    if response is None:
        try:
            file = default_storage.open(file_name(owner_id, request.path))
        except FileNotFoundError as error:
            raise Http404 from error
        response = FileResponse(file, content_type=address.media_type)
        response.block_size = PIECE_BYTES
    response["ETag"] = tag
    return response


def _owner_if_visible(address: picture_addresses.Address, reader: User | None) -> int | None:
    """Return the owner's id if the reader may see the picture, or else None. Staff see a reported one even after deletion."""
    if reader is not None and reader.is_staff and (owner_ids := holds.reported_owner_ids(address.id)):
        return owner_ids[0]
    picture = Picture.objects.select_related("owner").filter(id=address.id).first()
    return picture.owner_id if picture is not None and picture.address == address and uses.may_see(picture, reader) else None


@require_POST
def add(request: HttpRequest) -> JsonResponse:
    """Store an upload. Respond with `{markdown, url}`, or with `{code, problem}` in the reader's language."""
    user, upload = user_of(request), request.FILES.get(attaching.FILES)
    try:
        if user is None:
            raise NotTaken("logged_out")
        receiving.require_whole(request)  # Fails if the upload middleware has rejected and truncated the body.
        if upload is None:
            raise NotTaken("no_picture")
        added = attaching.upload_add(user, upload, name=request.POST.get("name"))
    except NotTaken as refusal:
        return JsonResponse({"code": refusal.code, "problem": refusal.problem}, status=refusal.answer[0])
    markdown = added.address.markdown(added.name or attaching.alt_of(request))
    return JsonResponse({"markdown": markdown, "url": added.address.path}, status=HTTPStatus.CREATED)
