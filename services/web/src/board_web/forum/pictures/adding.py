"""Stores an uploaded file as a member's picture or attachment, within their quota. The cheap checks come first.

A `Picture` row describes either kind of file. A rejected upload raises NotTaken, with a code that gives the reason.
"""

import hashlib
import logging
import secrets
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any

from django.conf import settings
from django.core.files import File
from django.core.files.storage import default_storage
from django.core.files.uploadedfile import UploadedFile
from django.db import IntegrityError, transaction
from django.db.models import Sum
from django.utils.crypto import salted_hmac
from servicekit.ids import is_imported
from servicekit.outbox.publishing import now
from servicekit.rest.problems import Unavailable

from board_web.accounts import limits
from board_web.accounts.models import User
from board_web.base import picture_sizes
from board_web.forum.pictures import converting, file_names, removing, retries
from board_web.forum.pictures.models import COUNTED_BYTES_MIN, Picture
from board_web.forum.pictures.refusals import NotTaken
from board_web.shared.clients.http import Refused
from board_web.shared.markup.picture_addresses import FILE_MEDIA_TYPES, ID_LENGTH
from board_web.shared.uploads import operations

log = logging.getLogger(__name__)
# Serializes `_store`, because a form sent twice writes the same files. A transaction would block all of SQLite's other writers.
_storing = threading.Lock()


def picture_add(owner: User, upload: "UploadedFile[Any]", key: str | None = None) -> Picture:
    """Re-encode and store a picture. The same file with the same idempotency `key` is stored only once."""
    assert upload.file is not None, "an upload is open until its request ends"
    kind, picture_id = converting.kind_of(upload.file), _id_for(owner, upload, key)
    if (known := Picture.objects.filter(id=picture_id).first()) is not None:
        return known
    retries.require_not_deleted(owner.id, picture_id)
    with _within_limits(owner), converting.converted(upload.file, kind, owner.id) as made:
        picture = Picture(id=picture_id, owner=owner, width=made.size[0], height=made.size[1], ending=made.ending)
        # The scaled-down version for pages, and the full one. A small picture has one path for both, so the full one wins.
        versions = {picture.address.page_path: File(made.page, "page"), picture.address.path: File(made.whole, "whole")}
        return _store(picture, versions)


def attachment_add(owner: User, upload: "UploadedFile[Any]", name: str, key: str | None = None) -> Picture:
    """Store a file unchanged. The same file with the same name and idempotency `key` is stored only once."""
    name, extension = file_names.clean(name), file_names.extension_of(name)
    if extension not in FILE_MEDIA_TYPES:
        raise NotTaken("file_type")
    if not upload.size:
        raise NotTaken("empty")
    if upload.size > picture_sizes.BYTES_MAX:
        raise NotTaken("too_large")
    if not is_attachment(upload, name):
        raise NotTaken("misnamed_picture")
    file_id = _id_for(owner, upload, key and f"{key}/{name}")
    if (known := Picture.objects.filter(id=file_id).first()) is not None:
        return known
    retries.require_not_deleted(owner.id, file_id)
    with _within_limits(owner):
        attachment = Picture(id=file_id, owner=owner, width=0, height=0, ending=extension, name=name)
        return _store(attachment, {attachment.address.path: File(upload.file, "attachment")})


def is_attachment(upload: "UploadedFile[Any]", name: str) -> bool:
    """Return whether a file is stored unchanged. A picture never is, whatever its name, because it would keep its location."""
    assert upload.file is not None, "an upload is open until its request ends"
    return file_names.extension_of(name) in FILE_MEDIA_TYPES and not converting.is_picture(converting.head_of(upload.file))


def copy_add(owner: User, original: Picture) -> Picture:
    """Give `owner` a copy of somebody else's upload. A second call returns the same copy. Raises NotTaken or OSError."""
    copy_id = salted_hmac("picture copy", f"{owner.id} {original.id}", algorithm="sha256").hexdigest()[:ID_LENGTH]
    if (known := Picture.objects.filter(id=copy_id).first()) is not None:
        return known
    copy = Picture(
        id=copy_id, owner=owner, width=original.width, height=original.height, ending=original.ending, name=original.name
    )
    sources = {copy.address.page_path: original.address.page_path, copy.address.path: original.address.path}
    with ExitStack() as files:
        versions = {
            path: files.enter_context(default_storage.open(original.file_name(source))) for path, source in sources.items()
        }
        return _store(copy, versions)


def find_stored(owner: User, upload: "UploadedFile[Any]", name: str, key: str) -> Picture | None:
    """Return the picture or attachment that this upload has become before, with the same idempotency `key`."""
    if is_attachment(upload, name):
        key = f"{key}/{file_names.clean(name)}"
    return Picture.objects.filter(id=_id_for(owner, upload, key)).first()


@contextmanager
def _within_limits(owner: User) -> Iterator[None]:
    """Check the rate limit and the quota before the block, and turn a failure of the storage into NotTaken."""
    try:
        if not is_imported(owner.id):
            limits.count_picture(owner)
        _make_room(owner, COUNTED_BYTES_MIN)
        yield
    except limits.TooMany as error:
        raise NotTaken("too_often", error.seconds) from error
    except OSError as error:
        log.exception("an upload was not stored")
        raise NotTaken("not_stored") from error


def _id_for(owner: User, upload: "UploadedFile[Any]", key: str | None) -> str:
    """Return a random id. With an idempotency key, derive the id from the upload, so that a retry finds the first row."""
    if not key:
        return secrets.token_hex(ID_LENGTH // 2)
    digest = hashlib.sha256(f"{owner.id} {key!a} ".encode())
    for chunk in upload.chunks():
        digest.update(chunk)
    return salted_hmac("picture", digest.digest(), algorithm="sha256").hexdigest()[:ID_LENGTH]


def used_bytes(owner: User) -> int:
    return int(Picture.objects.filter(owner=owner).aggregate(total=Sum("stored_bytes", default=0))["total"])


def quota_bytes() -> int:
    return int(settings.PICTURE_QUOTA_MB) * 10**6


def _make_room(owner: User, needed: int) -> None:
    """If the quota is exceeded, first remove the owner's unused files, so that deleting a post frees its space at once."""
    if used_bytes(owner) + needed > quota_bytes():
        with suppress(Refused, Unavailable):  # Finding unused files needs the article and comment services, which may fail.
            removing.remove_unused(owner, at_once=True)
        _require_room(owner, needed)


def _require_room(owner: User, needed: int) -> None:
    if used_bytes(owner) + needed > quota_bytes():
        raise NotTaken("over_quota")


def _store(picture: Picture, versions: "dict[str, File[Any]]") -> Picture:
    """Store each version under its path, and then the row."""
    picture.stored_bytes = max(COUNTED_BYTES_MIN, sum(file.size for file in versions.values()))
    picture.created_at = now()
    _make_room(picture.owner, picture.stored_bytes)
    with _storing:
        if (known := Picture.objects.filter(id=picture.id).first()) is not None:
            return known
        try:
            for path, file in versions.items():
                operations.replace(default_storage, picture.file_name(path), file)
            _insert(picture)
        except (NotTaken, OSError, IntegrityError):
            # Another replica may have stored the same upload meanwhile, and then the files belong to its row.
            if (known := Picture.objects.filter(id=picture.id).first()) is not None:
                return known
            removing.remove(picture)
            raise
    return picture


@transaction.atomic
def _insert(picture: Picture) -> None:
    """Check the quota and insert the row. The owner's row lock serializes this with other uploads and account deletion."""
    if not User._base_manager.select_for_update().filter(id=picture.owner_id).exists():
        raise NotTaken("logged_out")  # The account was deleted meanwhile.
    _require_room(picture.owner, picture.stored_bytes)
    picture.save(force_insert=True)
