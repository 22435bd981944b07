"""Re-encodes an uploaded picture in a subprocess (`decoding`), one at a time.

A subprocess returns the decoder's memory to the system when it exits, and a crash or hang affects only one picture.
"""

import json
import logging
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import IO, Any

from board_web.base import picture_sizes
from board_web.base.picture_sizes import Size
from board_web.base.server_locks import ServerLock
from board_web.forum.pictures.refusals import NotTaken
from board_web.forum.pictures.slots import RETRY_SECONDS, Slots

log = logging.getLogger(__name__)
# The first bytes select the only decoder that sees the file. Its name and declared type are ignored.
SIGNATURES = {
    "JPEG": rb"\xff\xd8\xff",
    "PNG": rb"\x89PNG\r\n\x1a\n",
    "GIF": rb"GIF8[79]a",
    "WEBP": rb"RIFF....WEBP",
    "BMP": rb"BM.{12}[\x0c\x28\x34\x38\x40\x6c\x7c]\0\0\0",
    # AVIF comes before HEIF, because both may have a generic major brand. Then the compatible brands decide.
    "AVIF": rb"....ftyp((mif1|msf1)(....)+)?avi[fs]",
    "HEIF": rb"....ftyp(hei[cxms]|hev[cxms]|mif1|msf1)",
}
TIFF_SIGNATURES = (b"II*\0", b"MM\0*", b"II+\0", b"MM\0+")  # Most cameras' raw files have one too.
HEAD_BYTES = 40  # Enough for every signature.
WAIT_SECONDS, RUN_SECONDS = 240.0, 120.0  # The timeouts for getting the decoder, and for running it.
# The subprocess gets only the variables that it needs to find Python, its libraries and room for files, and no secrets.
INHERITED = ("PATH", "HOME", "PYTHON", "LD_LIBRARY_PATH", "NIX_LD", "TMPDIR")
# Bounds the request threads that wait for the decoder, in all and per member. Most uploads have already queued in `receiving`.
_queue = Slots(total=8, each=4)
decoder_lock = ServerLock("picture decoder")  # Held while any subprocess converts a picture, which bounds the memory.


@dataclass(frozen=True)
class Converted:
    """The full picture and its smaller version for pages. `page` is empty if the full one is small enough."""

    size: Size
    ending: str  # The file extension.
    whole: IO[bytes]
    page: IO[bytes]


def kind_of(file: IO[bytes]) -> str:
    """Return Pillow's name for the file's format. Raises NotTaken if it is too large, or not a supported picture."""
    if file.seek(0, os.SEEK_END) > picture_sizes.BYTES_MAX:
        raise NotTaken("too_large")
    kind = kind_in(head_of(file))
    if kind is None:
        raise NotTaken("no_picture")
    return kind


def head_of(file: IO[bytes]) -> bytes:
    file.seek(0)
    return file.read(HEAD_BYTES)


def kind_in(data: bytes) -> str | None:
    """Return Pillow's name for the supported format with which these bytes begin, if any."""
    head = data[:HEAD_BYTES]
    return next((kind for kind, signature in SIGNATURES.items() if re.match(signature, head, re.DOTALL)), None)


def is_picture(data: bytes) -> bool:
    """Return whether these bytes begin a picture, even a TIFF, which the board does not read."""
    return kind_in(data) is not None or data.startswith(TIFF_SIGNATURES)


def environment() -> dict[str, str]:
    return {name: value for name, value in os.environ.items() if name.startswith(INHERITED)}


@contextmanager
def converted(file: IO[bytes], kind: str, user_id: int) -> Iterator[Converted]:
    """Yield the converted picture in temporary files. Raises NotTaken if it is rejected, and OSError if decoding fails."""
    with tempfile.TemporaryFile() as whole, tempfile.TemporaryFile() as page:
        with _queue.take(user_id):
            if not decoder_lock.acquire(timeout=WAIT_SECONDS):
                raise NotTaken("busy", RETRY_SECONDS)
            try:
                result = _decode(file, kind, (whole.fileno(), page.fileno()))
            finally:
                decoder_lock.release()
        if "refused" in result:
            raise NotTaken(result["refused"])
        yield Converted(tuple(result["size"]), result["ending"], whole, page)


def _decode(file: IO[bytes], kind: str, outputs: tuple[int, int]) -> Any:
    # The subprocess reads from the descriptor's position, which a buffered `seek` need not move.
    file.flush()
    os.lseek(file.fileno(), 0, os.SEEK_SET)
    command = [sys.executable, "-P", "-m", "board_web.forum.pictures.decoding", kind, *map(str, outputs)]
    try:
        done = subprocess.run(
            command, stdin=file, capture_output=True, pass_fds=outputs, env=environment(), timeout=RUN_SECONDS, check=False
        )
    except subprocess.TimeoutExpired:
        return {"refused": "too_complex"}
    if done.returncode < 0:
        log.warning("decoding a %s picture was ended by signal %d", kind, -done.returncode)
        return {"refused": "too_complex"}
    if done.returncode:
        raise OSError(f"the decoding process failed: {done.stderr[-500:].decode(errors='replace')}")
    return json.loads(done.stdout)
