"""Makes a profile picture of an upload, with the formats and limits of all other pictures."""

import logging
import subprocess
import threading
from typing import IO

from board_web.accounts import limits
from board_web.accounts.models import User
from board_web.pictures import converting, thumbnails
from board_web.pictures.refusals import NotTaken

log = logging.getLogger(__name__)
# One process at a time bounds the memory.
_cropping = threading.Lock()


def portrait_of(user: User, upload: IO[bytes]) -> bytes:
    """Return a small, square WebP file without metadata. Raises NotTaken if the upload is refused."""
    try:
        limits.count_picture(user)
        with converting.converted(upload, converting.kind_of(upload), user.id) as made, _cropping:
            made.whole.seek(0)
            return thumbnails.crop(made.whole.read())
    except limits.TooMany as error:
        raise NotTaken("too_often", error.seconds) from error
    except (OSError, subprocess.SubprocessError) as error:
        log.exception("a profile picture was not made")
        raise NotTaken("not_stored") from error
