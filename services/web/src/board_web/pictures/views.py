"""A picture for a browser, and a picture from one whose script sends it while the text is being written."""

from http import HTTPStatus

from django.core.files.storage import default_storage
from django.http import FileResponse, Http404, HttpRequest, HttpResponseBase, JsonResponse
from django.utils.cache import get_conditional_response
from django.views.decorators.http import require_POST, require_safe

from board_web.accounts.models import User
from board_web.markup import picture_addresses
from board_web.moderation.models import ReportedPicture
from board_web.pictures import attaching, receiving, uses
from board_web.pictures.adding import picture_add
from board_web.pictures.models import Picture, file_name
from board_web.pictures.refusals import NotTaken
from board_web.ui.reading import reader_of
from board_web.ui.signed_in import user_of

PIECE_BYTES = 1 << 17


@require_safe
def show(request: HttpRequest, name: str) -> HttpResponseBase:
    """Browsers keep it and ask again each time, so it goes as soon as its text does. A hidden one is like one that never was."""
    address = picture_addresses.parse(request.path)
    if address is None or (owner_id := _owner_if_visible(address, reader_of(request))) is None:
        raise Http404
    tag = f'"{name}"'
    response: HttpResponseBase | None = get_conditional_response(request, tag)
    if response is None:
        try:
            file = default_storage.open(file_name(owner_id, request.path))
        except FileNotFoundError as error:
            raise Http404 from error
        response = FileResponse(file, content_type=picture_addresses.MEDIA_TYPES[address.ending])
        response.block_size = PIECE_BYTES
    response["ETag"] = tag
    return response


def _owner_if_visible(address: picture_addresses.Address, reader: User | None) -> int | None:
    """The id of the picture's owner, if this reader may see it. Staff see a reported one after its deletion too.

    Raises Unavailable if a service is down.
    """
    if reader is not None and reader.is_staff and (reported := ReportedPicture.objects.filter(picture_id=address.id).first()):
        return reported.owner_id
    picture = Picture.objects.select_related("owner").filter(id=address.id).first()
    return picture.owner_id if picture is not None and picture.address == address and uses.may_see(picture, reader) else None


@require_POST
def add(request: HttpRequest) -> JsonResponse:
    """`{markdown, url}`, or `{problem}` in the reader's language."""
    user, upload = user_of(request), request.FILES.get(attaching.FILES)
    try:
        if user is None:
            raise NotTaken("logged_out")
        receiving.require_whole(request)
        if upload is None:
            raise NotTaken("no_picture")
        address = picture_add(user, upload).address
    except NotTaken as refusal:
        return JsonResponse({"problem": refusal.problem}, status=refusal.answer[0])
    return JsonResponse({"markdown": address.markdown(attaching.alt_of(request)), "url": address.path}, status=HTTPStatus.CREATED)
