"""The subprocess that re-encodes an uploaded picture: `python -m board_web.pictures.decoding FORMAT WHOLE PAGE`.

It reads standard input, and writes the full and the smaller version to the file descriptors WHOLE and PAGE; PAGE stays empty for
a small picture. It prints JSON: `{size, ending}` (the file extension), or `{refused}` with an error code of `refusals`. Only the
pixels are kept, upright and in sRGB. The web server never imports Pillow; only this module and `portrait` do.
"""

import io
import json
import math
import os
import resource
import sys
from contextlib import suppress
from pathlib import Path
from typing import IO, Any

from PIL import ExifTags, Image, ImageChops, ImageCms, ImageSequence, PngImagePlugin

from board_web import picture_sizes
from board_web.picture_sizes import Size

# A photo of 200 megapixels needs 1.3 GB as a progressive JPEG without subsampling, and 0.2 GB as phones write it.
MEMORY_BYTES, CPU_SECONDS = 1536 << 20, 60
QUALITY = 85
# A PNG above DRAWING_BYTES_FREE plus this much per pixel is probably a photo. It is stored as WebP, at a tenth of the size.
DRAWING_BYTES_PER_PIXEL, DRAWING_BYTES_FREE = 0.5, 200_000
ANIMATION_PIXELS_KEPT = 60_000_000  # The limit on all frames together, which are in memory at once.
FRAME_MS = 100  # Browsers show a frame without a duration for this long.
STRIP_ROWS = 256  # The height of the strips in which a HEIF picture is scaled down.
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


class Refused(Exception):
    """The picture is rejected. The message is a code of `refusals`."""


def convert(source: IO[bytes], kind: str, whole: IO[bytes], page: IO[bytes]) -> dict[str, Any]:
    """Write both versions, and return their size and extension. Raises Refused, or any error of a decoder."""
    if kind == "HEIF":
        return _write_still(_read_heif(source), kind, whole, page)
    if kind == "AVIF":
        from PIL import AvifImagePlugin  # noqa: PLC0415 - other formats do not need its libraries

        AvifImagePlugin.DEFAULT_MAX_THREADS = 1  # A thread for each core would exhaust the address space on a large machine.
    image: Image.Image = Image.open(source, formats=[kind])
    _check_pixels(image.size, picture_sizes.PHOTO_MEGAPIXELS_MAX if kind == "JPEG" else picture_sizes.MEGAPIXELS_MAX)
    # A JPEG with several frames (MPO) is no animation: the extra frames are previews, depth maps and gain maps.
    if kind != "JPEG" and getattr(image, "is_animated", False):
        return _write_animation(image, whole)
    try:
        _load(image)
    except OSError:
        if kind != "JPEG":
            raise
        image = _read_unterminated_jpeg(source)
    pixels = _pixels(image, picture_sizes.kept(image.size))  # `kept` returns the size at which a picture is stored.
    return _write_still(_upright(pixels, _orientation(image)), kind, whole, page)


def _load(image: Image.Image) -> Image.Image:
    # To save memory, `draft` decodes a JPEG at a half or a quarter of its size, if that is at least 90 % of the stored size.
    width, height = picture_sizes.kept(image.size)
    image.draft(None, (math.ceil(0.9 * width), math.ceil(0.9 * height)))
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
    image = Image.new("RGBA" if heif.has_alpha else "RGB", (math.ceil(width / factor), math.ceil(height / factor)))
    for top in range(0, height, STRIP_ROWS * factor):
        size = width, min(STRIP_ROWS * factor, height - top)
        strip = Image.frombytes(heif.mode, size, data[top * stride :], "raw", heif.mode, stride)
        image.paste(_eight_bits(strip).convert(image.mode).reduce(factor), (0, top // factor))
    image.info["icc_profile"] = heif.info.get("icc_profile")
    return _pixels(image, picture_sizes.kept(image.size))


def _pixels(image: Image.Image, size: Size) -> Image.Image:
    """Return a new image of this size in sRGB, without metadata. It is RGBA only if something is transparent."""
    profile = image.info.get("icc_profile")
    image = _eight_bits(image)
    # Pillow copies an image even if nothing changes, and a copy of a long screenshot takes up to 256 MB.
    if image.size != size:
        image = image.resize(size, Image.Resampling.LANCZOS, reducing_gap=2)
    alpha = image.getchannel("A") if image.mode in ("LA", "RGBA") else None
    colours = _in_srgb(image if alpha is None else image.convert(image.mode.removesuffix("A")), profile)
    if alpha is not None and alpha.getextrema() != (255, 255):
        colours.putalpha(alpha)
    colours.info = {}  # Encoders would otherwise write the comment and the colour profile in `info` to the file.
    return colours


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


def _in_srgb(image: Image.Image, profile: bytes | None) -> Image.Image:
    """Convert to sRGB. A damaged or mismatched colour profile is ignored, as browsers do."""
    if profile:
        with suppress(ImageCms.PyCMSError):
            converted = ImageCms.profileToProfile(image, io.BytesIO(profile), ImageCms.createProfile("sRGB"), outputMode="RGB")
            assert converted is not None, "it was not asked to work in place"
            return converted
    return image.convert("RGB")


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
        page.write(_encoded(image.resize(size, Image.Resampling.LANCZOS), output_format))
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
    # Orientations 5 to 8 swap width and height, so there the page's width limits the height.
    width = picture_sizes.PAGE_WIDTH * image.width // image.height if orientation in (5, 6, 7, 8) else picture_sizes.PAGE_WIDTH
    size = picture_sizes.fit(image.size, min(picture_sizes.KEPT_PIXELS, ANIMATION_PIXELS_KEPT // count), max(1, width))
    # An animated PNG may begin with a still picture for programs that cannot animate. That frame is skipped.
    first_index = int(bool(image.info.get("default_image")))
    frames, durations = [], []
    for frame in ImageSequence.Iterator(image):
        # The limit is checked for each frame, because a later frame of a GIF may be larger than the first.
        if count > picture_sizes.FRAMES_MAX or count * math.prod(frame.size) > picture_sizes.ANIMATION_MEGAPIXELS_MAX * 10**6:
            raise Refused("too_long")
        frames.append(_upright(_pixels(frame, size), orientation))
        durations.append(round(frame.info.get("duration", 0)) or FRAME_MS)
    options = {"duration": durations[first_index:], "loop": min(loop, 0xFFFF), "quality": QUALITY, "method": 2}
    frames[first_index].save(whole, "WEBP", save_all=True, append_images=frames[first_index + 1 :], **options)
    return {"size": frames[0].size, "ending": ENDINGS["WEBP"]}


def _restrain() -> None:
    """Limit this process's memory and CPU, lower its priority, and make it the first victim of Linux's OOM killer."""
    os.nice(5)
    with suppress(OSError):
        Path("/proc/self/oom_score_adj").write_text("1000", encoding="ascii")
    for name, limit in ((resource.RLIMIT_AS, MEMORY_BYTES), (resource.RLIMIT_CPU, CPU_SECONDS), (resource.RLIMIT_CORE, 0)):
        with suppress(ValueError):  # the operator's limit is lower
            resource.setrlimit(name, (limit, limit))
    Image.MAX_IMAGE_PIXELS = None  # Pillow's own limit is below what phones produce. `_check_pixels` applies ours.
    # Raise the limit on one PNG text chunk to the limit on all of them, as drawing programs keep their whole document in one.
    PngImagePlugin.MAX_TEXT_CHUNK = PngImagePlugin.MAX_TEXT_MEMORY


def main(kind: str, whole_descriptor: str, page_descriptor: str) -> None:
    _restrain()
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
