"""Makes small WebP pictures: avatars and logos from uploads, and the thumbnails of stored pictures.

A thumbnail is made when a list first needs it, so that older pictures get one too.
"""

import logging
import subprocess
import sys
from collections.abc import Iterable
from functools import lru_cache
from typing import IO

from cachetools import TTLCache
from django.core.files.storage import default_storage
from servicekit.db.sqlite_lock import write_lock
from servicekit.rest.problems import Unavailable
from servicekit.runtime.outages import suppress_database_outage

from board_web.accounts import limits
from board_web.accounts.models import User
from board_web.forum.pictures import converting
from board_web.forum.pictures.models import Picture
from board_web.forum.pictures.refusals import NotTaken
from board_web.shared.clients.schemas import Article
from board_web.shared.markup import picture_addresses

log = logging.getLogger(__name__)
CROP_SECONDS = 60.0
WAIT_SECONDS = 1.0  # How long a request for a thumbnail waits for the decoder, holding a thread meanwhile.
RETRY_SECONDS = 3600  # The pause after an attempt that has left no stored thumbnail.
_attempted = TTLCache[str, bool](4096, RETRY_SECONDS)  # By picture id. `converting.decoder_lock` guards it.


def drop_unavailable(posts: Iterable[Article]) -> None:
    """Unset each post's `picture` unless its author has uploaded it, since only then may all readers of the post see it."""
    linked = [(post, address) for post in posts if (address := picture_addresses.parse(post.get("picture") or ""))]
    if not linked:  # Every list passes here, and only one with pictures costs a query.
        return
    rows = Picture.objects.filter(id__in=[address.id for _, address in linked])
    uploaded = {(str(row.owner_id), row.address) for row in rows}
    for post, address in linked:
        if (post["writer_id"], address) not in uploaded:
            post["picture"] = None


def thumbnail_of(picture: Picture) -> bytes | None:
    """Return a small, square WebP file, or None if none can be made right now."""
    row = Picture.objects.filter(id=picture.id)
    if stored := row.values_list("thumbnail", flat=True).first():
        return bytes(stored)
    if not converting.decoder_lock.acquire(timeout=WAIT_SECONDS):
        return None
    try:
        if picture.id in _attempted:
            return None
        _attempted[picture.id] = True
        with default_storage.open(picture.file_name(picture.address.page_path)) as file:
            content = crop(file.read())
    except (OSError, subprocess.SubprocessError) as error:
        log.warning("picture %s got no thumbnail: %s", picture.id, error)
        return None
    finally:
        converting.decoder_lock.release()
    with suppress_database_outage(), write_lock():  # Reading goes on while the disk is full.
        row.update(thumbnail=content)
    return content


def square_of(user: User, upload: IO[bytes], *, whole: bool = False) -> bytes:
    """Turn an upload into a square avatar, or with `whole` an uncropped logo, as WebP. Raises NotTaken if it is rejected."""
    try:
        limits.count_picture(user)  # The rate limit on uploads.
        with converting.converted(upload, converting.kind_of(upload), user.id) as made, converting.decoder_lock:
            made.whole.seek(0)
            return crop(made.whole.read(), whole=whole)
    except limits.TooMany as error:
        raise NotTaken("too_often", error.seconds) from error
    except (OSError, subprocess.SubprocessError) as error:
        log.exception("an upload was not made into a square picture")
        raise NotTaken("not_stored") from error


def crop(converted: bytes, *, whole: bool = False, for_mail: bool = False) -> bytes:
    """Crop a re-encoded picture to a square, or with `whole` only scale it. Raises OSError or SubprocessError on failure."""
    return _run("board_web.forum.pictures.portrait", converted, *["--whole"] * whole, *["--mail"] * for_mail)


def _run(module: str, picture: bytes, *arguments: str) -> bytes:
    command = [sys.executable, "-P", "-m", module, *arguments]
    return subprocess.check_output(command, input=picture, env=converting.environment(), timeout=CROP_SECONDS)


@lru_cache(6)  # Three sizes, of the present logo and the one before.
def app_icon(logo: bytes, side: int, colour: str) -> bytes:
    """Return a home screen's PNG icon of a stored logo, or without one in this colour. Raises Unavailable if that must wait."""
    if not converting.decoder_lock.acquire(timeout=5 * WAIT_SECONDS):  # A phone asks for several sizes at once.
        raise Unavailable("another picture is being converted")
    try:
        return _run("board_web.forum.pictures.app_icon", logo, str(side), "" if logo else colour)
    finally:
        converting.decoder_lock.release()
