"""The REST API for uploading pictures and attachments. A client puts the returned `markdown` into a post or comment."""

import re
from typing import Any

from django.db.models import Q
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework import serializers, status
from rest_framework.parsers import FileUploadParser, MultiPartParser
from rest_framework.permissions import IsAuthenticated
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView
from servicekit.rest import unknown_names
from servicekit.rest.fields import StringField, TimeField
from servicekit.rest.identity import caller_of
from servicekit.rest.pagination import CursorField, PageQuery, listed, page
from servicekit.rest.parsing import body_of, query_of
from servicekit.rest.problems import IDEMPOTENCY_HEADER, BadInput, NotFound

from board_web.accounts.models import User
from board_web.base import picture_sizes
from board_web.forum.pictures import adding, receiving, removing, retries
from board_web.forum.pictures.models import NAME_MAX, Picture
from board_web.forum.pictures.refusals import NotTaken
from board_web.shared.markup import picture_addresses

DEFAULT_ALT = "Picture"
PICTURES, ATTACHMENTS = Q(name=""), ~Q(name="")  # Both are `Picture` rows, and only attachments have a name.
KEY = OpenApiParameter(
    IDEMPOTENCY_HEADER,
    str,
    OpenApiParameter.HEADER,
    description="The same file with the same key is stored once. For a day after its deletion, it gets 409.",
)
# The allowed extensions, spelled like `[pP][dD][fF]`, because a JSON Schema pattern has no flag that ignores case.
_EXTENSIONS = re.sub("[a-z]", lambda letter: f"[{letter[0]}{letter[0].upper()}]", "|".join(picture_addresses.FILE_MEDIA_TYPES))
NAME_PATTERN = rf"^[^\x00]*\.({_EXTENSIONS})$"
NAME = OpenApiParameter(
    "name",
    {"type": "string", "pattern": NAME_PATTERN, "maxLength": NAME_MAX},
    required=True,
    description="The name of the download, with its extension. Only a multipart form may leave it out.",
)
# Any content type is accepted. Generators of clients know this one, and skip an operation with `image/*`.
PICTURE_BODY = {"application/octet-stream": OpenApiTypes.BINARY}
FILE_BODY = {"application/octet-stream": {"type": "string", "format": "binary", "minLength": 1}}


class BodyParser(FileUploadParser):
    """Treats the whole request body as the file, whatever its Content-Type."""

    def get_filename(self, stream: Any, media_type: Any, parser_context: Any) -> str:
        return "picture"


class AltQuery(serializers.Serializer[Any]):
    alt = StringField(
        required=False, allow_blank=True, max_length=picture_sizes.ALT_MAX, help_text="Alternative text, for `markdown`."
    )


class PictureInput(AltQuery):
    file = serializers.FileField(allow_empty_file=True)


class PictureOutput(serializers.Serializer[Any]):
    id = serializers.CharField()
    url = serializers.CharField(source="address.path", help_text="A path. For those who may read a text of the owner with it.")
    page_url = serializers.CharField(source="address.page_path", help_text=f"At most {picture_sizes.PAGE_WIDTH} pixels wide.")
    width = serializers.IntegerField()
    height = serializers.IntegerField()
    stored_bytes = serializers.IntegerField(help_text="What it takes of the quota.")
    created_at = TimeField()
    markdown = serializers.SerializerMethodField(help_text="Put this into the `content` of an article or a comment.")

    def get_markdown(self, picture: Picture) -> str:
        return picture.address.markdown(self.context.get("alt") or DEFAULT_ALT)


class PictureQuery(PageQuery):
    cursor = CursorField(picture_addresses.ID, str)


class PictureListOutput(serializers.Serializer[Any]):
    items = PictureOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True)
    used_bytes = serializers.IntegerField()
    quota_bytes = serializers.IntegerField()


class NameQuery(serializers.Serializer[Any]):
    name = StringField(required=False, max_length=NAME_MAX, trim_whitespace=False)

    def validate_name(self, name: str) -> str:
        if not re.fullmatch(NAME_PATTERN, name):
            raise NotTaken("file_type")
        return name


class FileInput(NameQuery):
    file = serializers.FileField(allow_empty_file=True)


class FileOutput(serializers.Serializer[Any]):
    id = serializers.CharField()
    name = serializers.CharField()
    url = serializers.CharField(source="address.path", help_text="A path. For those who may read a text of the owner with it.")
    media_type = serializers.CharField(source="address.media_type")
    stored_bytes = serializers.IntegerField(help_text="What it takes of the quota.")
    created_at = TimeField()
    markdown = serializers.SerializerMethodField(help_text="Put this into the `content` of an article or a comment.")

    def get_markdown(self, attachment: Picture) -> str:
        return attachment.address.markdown(attachment.name)


class FileListOutput(serializers.Serializer[Any]):
    items = FileOutput(many=True)
    next_cursor = serializers.CharField(allow_null=True)
    used_bytes = serializers.IntegerField()
    quota_bytes = serializers.IntegerField()


class UploadView(APIView):
    """Takes a file as the body or in a form, and says when a refused one may be sent again."""

    permission_classes = (IsAuthenticated,)
    parser_classes = (MultiPartParser, BodyParser)

    def handle_exception(self, exc: Exception) -> Response:
        response = super().handle_exception(exc)
        if isinstance(exc, NotTaken) and exc.retry_after is not None:
            response["Retry-After"] = str(exc.retry_after)
        return response


class PicturesView(UploadView):
    """The pictures of the token's owner."""

    @extend_schema(operation_id="pictures_list", parameters=[PictureQuery], responses=PictureListOutput)
    def get(self, request: Request) -> Response:
        """List the caller's pictures by id, with the quota."""
        return Response(PictureListOutput(_list(request, PICTURES)).data)

    @extend_schema(request=PICTURE_BODY, parameters=[AltQuery, KEY], responses={201: PictureOutput})
    def post(self, request: Request) -> Response:
        """Add a JPEG, PNG, WebP, GIF, HEIC, AVIF or BMP of at most 100 MB: as the body, or as the multipart field `file`.

        It is encoded again, upright and without metadata, and removed after two days unless a text of its owner has it.
        """
        receiving.require_whole(request)  # Raises NotTaken if the upload middleware has rejected and truncated the body.
        unknown_names.check_form(request, PictureInput)
        fields = {**query_of(request, AltQuery), **body_of(request, PictureInput)}
        with fields["file"] as upload:  # Django closes the files of a form by itself, but not a file sent as the body.
            picture = adding.picture_add(_owner(request), upload, request.headers.get(IDEMPOTENCY_HEADER))
        output = PictureOutput(picture, context={"alt": fields.get("alt")}).data
        return Response(output, status.HTTP_201_CREATED, headers={"Location": f"/v1/pictures/{picture.id}"})


class PictureView(APIView):
    """One picture of the token's owner."""

    permission_classes = (IsAuthenticated,)

    @extend_schema(responses=PictureOutput)
    def get(self, request: Request, picture_id: str) -> Response:
        return Response(PictureOutput(_own(request, picture_id)).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, picture_id: str) -> Response:
        """Remove a picture's files at once. Texts that have it show its alternative text."""
        _delete(_own(request, picture_id))
        return Response(status=status.HTTP_204_NO_CONTENT)


class FilesView(UploadView):
    """The attachments of the token's owner."""

    @extend_schema(operation_id="files_list", parameters=[PictureQuery], responses=FileListOutput)
    def get(self, request: Request) -> Response:
        """List the caller's attachments by id, with the quota that they share with pictures."""
        return Response(FileListOutput(_list(request, ATTACHMENTS)).data)

    @extend_schema(request=FILE_BODY, parameters=[NAME, KEY], responses={201: FileOutput})
    def post(self, request: Request) -> Response:
        """Add a PDF, HWP, Office, text, ZIP, GPX or ICS file of at most 100 MB: as the body, or as the multipart field `file`.

        It is stored unchanged, and removed after two days unless a text of its owner links it.
        """
        receiving.require_whole(request)
        unknown_names.check_form(request, FileInput)
        fields = {**query_of(request, NameQuery), **body_of(request, FileInput)}
        with fields["file"] as upload:
            if "name" not in fields and not request.content_type.startswith("multipart/"):
                raise BadInput("name", "a file that is sent as the body needs a name, such as ?name=minutes.pdf", "required")
            name, key = fields.get("name", upload.name), request.headers.get(IDEMPOTENCY_HEADER)
            attachment = adding.attachment_add(_owner(request), upload, name, key)
        return Response(FileOutput(attachment).data, status.HTTP_201_CREATED, headers={"Location": f"/v1/files/{attachment.id}"})


class FileView(APIView):
    """One attachment of the token's owner."""

    permission_classes = (IsAuthenticated,)

    @extend_schema(responses=FileOutput)
    def get(self, request: Request, file_id: str) -> Response:
        return Response(FileOutput(_own(request, file_id, ATTACHMENTS)).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, file_id: str) -> Response:
        """Remove an attachment at once. Links to it then lead to 404."""
        _delete(_own(request, file_id, ATTACHMENTS))
        return Response(status=status.HTTP_204_NO_CONTENT)


def _list(request: Request, kind: Q) -> dict[str, Any]:
    """Return `items`, `next_cursor` and the quota. One extra row is fetched, to tell whether another page follows."""
    owner, query = _owner(request), query_of(request, PictureQuery)
    rows = Picture.objects.filter(kind, owner=owner, id__gt=query["cursor"] or "").order_by("id")[: query["page_size"] + 1]
    body = listed(*page(list(rows), query["page_size"], lambda picture: picture.id))
    return body | {"used_bytes": adding.used_bytes(owner), "quota_bytes": adding.quota_bytes()}


def _owner(request: Request) -> User:
    owner = User.objects.filter(id=caller_of(request).id).first()
    if owner is None:
        raise NotFound("the token's owner has no account")
    return owner


def _delete(upload: Picture) -> None:
    retries.note_deleted(upload)
    removing.remove(upload)


def _own(request: Request, picture_id: str, kind: Q = PICTURES) -> Picture:
    picture = Picture.objects.filter(kind, id=picture_id, owner_id=caller_of(request).id).first()
    if picture is None:
        raise NotFound(f"you have no {'picture' if kind is PICTURES else 'file'} {picture_id}")
    return picture
