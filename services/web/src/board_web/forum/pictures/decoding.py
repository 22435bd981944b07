"""The subprocess that re-encodes an uploaded picture: `python -m board_web.forum.pictures.decoding FORMAT WHOLE PAGE`.

It reads standard input, and writes the full and the smaller version to the file descriptors WHOLE and PAGE; PAGE stays empty for
a small picture. It prints JSON: `{size, ending}` (the file extension), or `{refused}` with an error code of `refusals`. Only the
pixels are kept, upright and in sRGB. The web server never imports Pillow; only this subprocess and `portrait` do.

To need little memory, large images are in `mapped_pixels`, and are converted in strips: each operation of Pillow makes a copy.
"""

import io
import json
import math
import os
import re
import resource
import signal
import struct
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import IO, Any

from PIL import ExifTags, Image, ImageChops, ImageCms, ImageSequence, PngImagePlugin

from board_web.base import picture_sizes
from board_web.base.picture_sizes import Size
from board_web.forum.pictures import mapped_pixels

# A photo of 200 megapixels needs 1.3 GB as a progressive JPEG without subsampling, and 0.2 GB as phones write it.
MEMORY_BYTES, CPU_SECONDS = 1536 << 20, 60
MEMORY_POLL_SECONDS = 0.01
QUALITY = 85
# A PNG above DRAWING_BYTES_FREE plus this much per pixel is probably a photo. It is stored as WebP, at a tenth of the size.
DRAWING_BYTES_PER_PIXEL, DRAWING_BYTES_FREE = 0.5, 200_000
ANIMATION_PIXELS_KEPT = 60_000_000  # The limit on all frames together, which are in memory at once.
FRAME_MS = 100  # Browsers show a frame without a duration for this long.
STRIP_ROWS = 64  # The height of the strips in which a picture is converted.
# A sideways picture is turned in bands of this many columns. Each band reads the source once and fills adjacent rows of the
# result. Whole strips would each touch all pages of the result, which thrashes when memory is short.
BAND_COLUMNS = 768
LANCZOS_RADIUS = 3  # How far the filter reads around a pixel, in pixels of the result.
JPEG_END = b"\xff\xd9"
ENDINGS = {"JPEG": "jpg", "PNG": "png", "WEBP": "webp"}
UPRIGHT = {  # By EXIF orientation: the transposition that turns the picture upright.
    2: Image.Transpose.FLIP_LEFT_RIGHT,
    3: Image.Transpose.ROTATE_180,
    4: Image.Transpose.FLIP_TOP_BOTTOM,
    5: Image.Transpose.TRANSPOSE,
    6: Image.Transpose.ROTATE_270,
    7: Image.Transpose.TRANSVERSE,
    8: Image.Transpose.ROTATE_90,
}
# The orientations in which the stored columns, or the stored rows, are in reverse order; and those that swap the two.
COLUMNS_REVERSED, ROWS_REVERSED, SIDEWAYS = (2, 3, 7, 8), (3, 4, 6, 7), (5, 6, 7, 8)
# By the code for colour primaries in ITU-T H.273, as an nclx box has it: red, green and blue in XYZ, adapted to D50 as in ICC.
WIDE_PRIMARIES = {
    9: ((0.67348, 0.27904, -0.00193), (0.16567, 0.67534, 0.02998), (0.12505, 0.04561, 0.79684)),  # BT.2020
    12: ((0.51512, 0.24120, -0.00105), (0.29198, 0.69225, 0.04189), (0.15710, 0.06657, 0.78407)),  # Display P3
}
AVIF_HEAD_BYTES = 1 << 16  # The boxes that describe a picture precede its pixels.
Box = tuple[int, int, int, int]  # Left, top, right and bottom.


class Refused(Exception):
    """The picture is rejected. The message is a code of `refusals`."""


def convert(source: IO[bytes], kind: str, whole: IO[bytes], page: IO[bytes]) -> dict[str, Any]:
    """Write both versions, and return their size and extension. Raises Refused, or any error of a decoder."""
    if kind == "HEIF":
        return _write_still(_as_stored(_read_heif(source)), kind, whole, page)
    if kind == "AVIF":
        from PIL import AvifImagePlugin  # noqa: PLC0415 - other formats do not need its libraries

        AvifImagePlugin.DEFAULT_MAX_THREADS = 1  # A thread for each core would exhaust the address space on a large machine.
    image: Image.Image = Image.open(source, formats=[kind])
    _check_pixels(image.size, picture_sizes.PHOTO_MEGAPIXELS_MAX if kind == "JPEG" else picture_sizes.MEGAPIXELS_MAX)
    if kind == "AVIF" and not image.info.get("icc_profile"):
        source.seek(0)  # Pillow has read the whole file, but does not report its nclx box.
        if box := re.search(rb"colrnclx\0(.)", source.read(AVIF_HEAD_BYTES), re.DOTALL):
            image.info["icc_profile"] = _profile_for(ord(box[1]))
    # A JPEG with several frames (MPO) is no animation: the extra frames are previews, depth maps and gain maps.
    if kind != "JPEG" and getattr(image, "is_animated", False):
        return _write_animation(image, whole)
    try:
        _load(image)
    except OSError:
        if kind != "JPEG":
            raise
        image = _read_unterminated_jpeg(source)
    image = _as_stored(image)  # This frees the original before the encoder runs.
    return _write_still(image, kind, whole, page)


def _load(image: Image.Image) -> Image.Image:
    # To save memory, `draft` decodes a JPEG at a half or a quarter of its size, if that is at least 90 % of the stored size.
    width, height = picture_sizes.kept(image.size)
    image.draft(None, (math.ceil(0.9 * width), math.ceil(0.9 * height)))
    mapped_pixels.attach(image)
    image.load()
    return image


def _read_unterminated_jpeg(source: IO[bytes]) -> Image.Image:
    """Read a JPEG that lacks only its end marker. Raises Refused if pixels are missing too.

    Once the marker is appended, libjpeg silently makes up missing pixels. So the file is decoded with and without junk bytes
    before the marker: if both results are equal, no pixel was missing.
    """
    source.seek(0)
    data = source.read().removesuffix(JPEG_END[:1])
    plain, padded = (
        _load(Image.open(io.BytesIO(data + padding + JPEG_END), formats=["JPEG"])) for padding in (b"", bytes(range(254, 0, -1)))
    )
    if ImageChops.difference(plain, padded).getbbox():
        raise Refused("damaged")
    return plain


def _check_pixels(size: Size, megapixels: int) -> None:
    if math.prod(size) > megapixels * 10**6:
        raise Refused("too_many_pixels")


def _read_heif(source: IO[bytes]) -> Image.Image:
    """Read a HEIF, which libheif turns upright. It is reduced in strips, as a full copy would more than double the memory."""
    import pillow_heif  # noqa: PLC0415 - 26 MB of libraries

    pillow_heif.options.DECODE_THREADS = 1
    heif = pillow_heif.open_heif(source, remove_stride=False)
    _check_pixels(heif.size, picture_sizes.PHOTO_MEGAPIXELS_MAX)
    data, stride, (width, height) = memoryview(heif.data), heif.stride, heif.size
    factor = max(1, int(1.1 * width / picture_sizes.kept(heif.size)[0]))  # The result may be about 10 % under the stored width.
    image = mapped_pixels.new("RGBA" if heif.has_alpha else "RGB", (math.ceil(width / factor), math.ceil(height / factor)))
    for top in range(0, height, STRIP_ROWS * factor):
        size = width, min(STRIP_ROWS * factor, height - top)
        strip = Image.frombytes(heif.mode, size, data[top * stride :], "raw", heif.mode, stride)
        image.paste(_eight_bits(strip).convert(image.mode).reduce(factor), (0, top // factor))
    primaries = heif.info.get("nclx_profile", {}).get("color_primaries")
    image.info["icc_profile"] = heif.info.get("icc_profile") or _profile_for(primaries)
    return image


def _profile_for(primaries: int | None) -> bytes | None:
    """Return an ICC profile with sRGB's tone curve and these primaries, or None if they are not among WIDE_PRIMARIES."""
    if primaries not in WIDE_PRIMARIES:
        return None
    profile = bytearray(ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes())
    for tag, colour in zip((b"rXYZ", b"gXYZ", b"bXYZ"), WIDE_PRIMARIES[primaries], strict=True):
        # In the tag table, an offset follows each name. There, 8 bytes of header precede the numbers, in 16.16 fixed point.
        (offset,) = struct.unpack_from(">I", profile, profile.index(tag) + len(tag))
        struct.pack_into(">3i", profile, offset + 8, *(round(value * 0x10000) for value in colour))
    return bytes(profile)


def _as_stored(image: Image.Image) -> Image.Image:
    return _pixels(image, picture_sizes.kept(image.size), _orientation(image))


def _pixels(image: Image.Image, size: Size, orientation: Any = None) -> Image.Image:
    """Return a new image in sRGB, without metadata, scaled to `size` and then turned upright.

    It is RGBA only if something is transparent.
    """
    (width, height), is_sideways = size, orientation in SIDEWAYS
    result = mapped_pixels.new("RGBA" if _is_transparent(image) else "RGB", (height, width) if is_sideways else size)
    in_srgb = _srgb_conversion(image)
    for left, top, right, bottom in _strips(size, BAND_COLUMNS if is_sideways else width):
        part = scaled_part(image, size, (left, top, right, bottom))
        strip = in_srgb(part)
        if result.mode == "RGBA":
            strip.putalpha(part.getchannel("A"))
        x = width - right if orientation in COLUMNS_REVERSED else left
        y = height - bottom if orientation in ROWS_REVERSED else top
        result.paste(_upright(strip, orientation), (y, x) if is_sideways else (x, y))
    return result


def _strips(size: Size, columns: int) -> Iterator[Box]:
    """Cut an area into bands of this many columns, and yield the strips of each band from top to bottom."""
    width, height = size
    for left in range(0, width, columns):
        for top in range(0, height, STRIP_ROWS):
            yield left, top, min(left + columns, width), min(top + STRIP_ROWS, height)


def _is_transparent(image: Image.Image) -> bool:
    alphas = (_eight_bits(image.crop(box)).getchannel("A") for box in _strips(image.size, image.width))
    return image.has_transparency_data and any(alpha.getextrema() != (255, 255) for alpha in alphas)


def scaled_part(image: Image.Image, size: Size, box: Box) -> Image.Image:
    """Return the part `box` of what the image would be if it were scaled down to `size`, in a mode of `_eight_bits`."""
    if image.size == size:
        return _eight_bits(image.crop(box))
    left, right = (x * image.width / size[0] for x in box[::2])
    top, bottom = (y * image.height / size[1] for y in box[1::2])
    # The filter also reads the pixels around the part. Without this margin, the strips would have seams.
    margin = math.ceil(LANCZOS_RADIUS * max(image.width / size[0], image.height / size[1])) + 1
    x, y = max(0, int(left) - margin), max(0, int(top) - margin)
    source = _eight_bits(image.crop((x, y, min(image.width, int(right) + margin), min(image.height, int(bottom) + margin))))
    part_size = box[2] - box[0], box[3] - box[1]
    return source.resize(part_size, Image.Resampling.LANCZOS, (left - x, top - y, right - x, bottom - y), reducing_gap=3)


def _eight_bits(image: Image.Image) -> Image.Image:
    """Convert to an 8-bit mode that can be resized. Pillow's own conversion of 16 bits turns all but the darkest grey white."""
    if image.mode.startswith("I"):  # 16-bit or 32-bit grey.
        wide_image, transparent_value = image.convert("I"), image.info.get("transparency")
        grey = wide_image.point([value >> 8 for value in range(1 << 16)], "L")
        if transparent_value is not None:
            grey.putalpha(wide_image.point([255 * (value != transparent_value) for value in range(1 << 16)], "L"))
        return grey
    if image.has_transparency_data:
        return image if image.mode in ("LA", "RGBA") else image.convert("RGBA")
    return image if image.mode in ("L", "RGB", "CMYK") else image.convert("RGB")


def _srgb_conversion(image: Image.Image) -> Callable[[Image.Image], Image.Image]:
    """Return a function that converts a part of this image to sRGB, without its transparency.

    A damaged or mismatched colour profile is ignored, as browsers do.
    """
    if profile := image.info.get("icc_profile"):
        mode = _eight_bits(image.crop((0, 0, 1, 1))).mode.removesuffix("A")
        with suppress(ImageCms.PyCMSError):
            transform = ImageCms.buildTransform(io.BytesIO(profile), ImageCms.createProfile("sRGB"), mode, "RGB")
            return lambda part: transform.apply(part.convert(mode))
    return lambda part: part.convert("RGB")


def _orientation(image: Image.Image) -> Any:
    """Return the EXIF orientation, or None if the metadata is damaged, which is no reason to reject the picture."""
    with suppress(Exception):
        return image.getexif().get(ExifTags.Base.Orientation)
    return None


def _upright(image: Image.Image, orientation: Any) -> Image.Image:
    return image.transpose(UPRIGHT[orientation]) if orientation in UPRIGHT else image


def _write_still(image: Image.Image, kind: str, whole: IO[bytes], page: IO[bytes]) -> dict[str, Any]:
    """Write photos as JPEG, drawings and screenshots as PNG to keep their edges sharp, and everything else as WebP."""
    fallback = "PNG" if image.mode == "RGBA" else "JPEG"  # For a picture with a side that is too long for WebP.
    compact_format = "WEBP" if max(image.size) <= picture_sizes.KEPT_SIDE else fallback
    output_format = compact_format if kind == "WEBP" or image.mode == "RGBA" else "JPEG"
    if kind in ("PNG", "GIF", "BMP"):
        output_format = "PNG"
    encoded = _encoded(image, output_format)
    is_too_large_for_drawing = len(encoded) > DRAWING_BYTES_FREE + DRAWING_BYTES_PER_PIXEL * math.prod(image.size)
    if output_format == "PNG" and compact_format != "PNG" and is_too_large_for_drawing:
        output_format, encoded = compact_format, _encoded(image, compact_format)
    whole.write(encoded)
    if (size := picture_sizes.for_page(image.size)) != image.size:
        page.write(_encoded(_pixels(image, size), output_format))
    return {"size": image.size, "ending": ENDINGS[output_format]}


def _encoded(image: Image.Image, name: str) -> bytes:
    file = io.BytesIO()
    image.save(file, name, quality=QUALITY, method=2)  # `method` is WebP's effort, from 0 (fast) to 6.
    return file.getvalue()


def _write_animation(image: Image.Image, whole: IO[bytes]) -> dict[str, Any]:
    """Write an animation as one WebP file that is small enough for a page."""
    count: int = getattr(image, "n_frames", 1)
    loop = image.info.get("loop", 1)  # A GIF without a loop count is played once.
    orientation = _orientation(image)
    # In a picture that is stored sideways, the page's width limits the height.
    width = picture_sizes.PAGE_WIDTH * image.width // image.height if orientation in SIDEWAYS else picture_sizes.PAGE_WIDTH
    size = picture_sizes.fit(image.size, min(picture_sizes.KEPT_PIXELS, ANIMATION_PIXELS_KEPT // count), max(1, width))
    # An animated PNG may begin with a still picture for programs that cannot animate. That frame is skipped.
    first_index = int(bool(image.info.get("default_image")))
    frames, durations = [], []
    for frame in ImageSequence.Iterator(image):
        # The limit is checked for each frame, because a later frame of a GIF may be larger than the first.
        if count > picture_sizes.FRAMES_MAX or count * math.prod(frame.size) > picture_sizes.ANIMATION_MEGAPIXELS_MAX * 10**6:
            raise Refused("too_long")
        frames.append(_pixels(frame, size, orientation))
        durations.append(round(frame.info.get("duration", 0)) or FRAME_MS)
    options = {"duration": durations[first_index:], "loop": min(loop, 0xFFFF), "quality": QUALITY, "method": 2}
    frames[first_index].save(whole, "WEBP", save_all=True, append_images=frames[first_index + 1 :], **options)
    return {"size": frames[0].size, "ending": ENDINGS["WEBP"]}


def _watch_memory() -> None:
    """Kill this process when it has used MEMORY_BYTES. The decoders release the GIL, so this thread runs beside them."""
    while resource.getrusage(resource.RUSAGE_SELF).ru_maxrss < MEMORY_BYTES:  # macOS counts in bytes.
        time.sleep(MEMORY_POLL_SECONDS)
    signal.raise_signal(signal.SIGKILL)


def restrain() -> None:
    """Limit this process's memory and CPU, lower its priority, and make it the first victim of Linux's OOM killer."""
    os.nice(5)
    with suppress(OSError):
        Path("/proc/self/oom_score_adj").write_text("1000", encoding="ascii")
    for name, limit in ((resource.RLIMIT_AS, MEMORY_BYTES), (resource.RLIMIT_CPU, CPU_SECONDS), (resource.RLIMIT_CORE, 0)):
        with suppress(ValueError):  # the operator's limit is lower
            resource.setrlimit(name, (limit, limit))
    if sys.platform == "darwin":  # macOS refuses or ignores RLIMIT_AS.
        threading.Thread(target=_watch_memory, daemon=True).start()
    Image.MAX_IMAGE_PIXELS = None  # Pillow's own limit is below what phones produce. `_check_pixels` applies ours.
    # Raise the limit on one PNG text chunk to the limit on all of them, as drawing programs keep their whole document in one.
    PngImagePlugin.MAX_TEXT_CHUNK = PngImagePlugin.MAX_TEXT_MEMORY


def main(kind: str, whole_descriptor: str, page_descriptor: str) -> None:
    restrain()
    whole, page = io.BytesIO(), io.BytesIO()
    try:
        result = convert(sys.stdin.buffer, kind, whole, page)
    except Refused as refusal:
        result = {"refused": str(refusal)}
    except MemoryError:
        result = {"refused": "too_complex"}
    except ImportError:
        raise
    except Exception:  # noqa: BLE001 - decoders raise all kinds, from OSError to SyntaxError
        result = {"refused": "damaged"}
    # Written outside the `try`, so that a full disk is not reported as a damaged picture.
    for descriptor, version in ((whole_descriptor, whole), (page_descriptor, page)):
        with open(int(descriptor), "wb") as file:
            file.write(version.getbuffer())
    sys.stdout.write(json.dumps(result))


if __name__ == "__main__":
    main(*sys.argv[1:])
