"""Keeps the pixels of large images in memory-mapped temporary files, for the subprocesses `decoding` and `portrait`.

A photo of 12 megapixels takes 46 MiB, and converting it needs two of them. Linux keeps a file's pages in memory while there is
room, and otherwise writes them to the disk. Without swap it cannot do that with ordinary memory, and would kill the process.
"""

import math
import mmap
import os
import shutil
import tempfile
from contextlib import suppress

from PIL import Image

MODES = ("RGB", "RGBA", "CMYK")  # Pillow stores each of these with PIXEL_BYTES.
PIXEL_BYTES = 4
# Smaller images stay in ordinary memory. This also bounds the open files, since an animation keeps all of its frames.
MAPPED_BYTES_MIN = 4 << 20
FREE_BYTES_MIN = 256 << 20  # Like an upload, the files leave this much disk space to the brokers and the databases.
DIRECTORIES = ("/var/tmp", "/tmp")  # noqa: S108 - the files have no name. /tmp comes last because it is often in memory (tmpfs).


def new(mode: str, size: tuple[int, int]) -> Image.Image:
    """Return an image whose pixels are undefined until the caller has set them."""
    image = Image.new(mode, size, None)  # Without a colour, Pillow does not touch the memory that it reserves.
    attach(image)
    return image


def attach(image: Image.Image) -> None:
    """Give a file to an image that is not loaded yet, if it is large and there is disk space. The file goes with the image."""
    length = math.prod(image.size) * PIXEL_BYTES
    if image.mode in MODES and length >= MAPPED_BYTES_MIN and (memory := _mapped_file(length)) is not None:
        # This is what `Image.frombuffer` calls. That function copies the mode RGB, and cannot be the target of a decoder.
        layout = image.mode, image.width * PIXEL_BYTES, 1  # The mode, the bytes of a row, and top to bottom.
        image.im = Image.core.map_buffer(memory, image.size, "raw", 0, layout)  # type: ignore[attr-defined]


def _mapped_file(length: int) -> mmap.mmap | None:
    if not hasattr(os, "posix_fallocate"):  # macOS lacks it.
        return None
    chosen = os.environ.get("TMPDIR")
    for directory in (chosen,) if chosen else DIRECTORIES:
        with suppress(OSError):
            if shutil.disk_usage(directory).free >= length + FREE_BYTES_MIN:
                with tempfile.TemporaryFile(dir=directory) as file:
                    os.posix_fallocate(file.fileno(), 0, length)  # With a sparse file, a full disk would cause SIGBUS later.
                    return mmap.mmap(file.fileno(), length)
    return None
