"""Tests of how uploaded images of each format are decoded and re-encoded. The decoder runs in the test's own process.

From `photos`: `scene()` is a blue test image with a red corner, `photo()` is that image as a phone's JPEG (sideways, with an EXIF
orientation), and `shows_scene()` checks that an image shows it upright. `encoded()` and `opened()` convert between an image and
bytes, `exif(n)` is EXIF data with orientation n, and `SECRET` is a marker in its metadata. A `kind` is an image format.
"""

import io
import os
import random
import signal
import struct
import subprocess
import sys
from pathlib import Path
from typing import Any

import macos_imitation
import pillow_heif
import pytest
from board_web.base import picture_sizes
from board_web.forum.pictures import converting, decoding, mapped_pixels
from photos import BLUE, RED, SECRET, encoded, exif, is_near, opened, photo, scene, shows_scene
from PIL import Image, ImageChops, ImageCms, ImageOps, ImageSequence, PngImagePlugin

T = Image.Transpose


def convert(data: bytes, kind: str) -> tuple[bytes, bytes]:
    """Run the decoder. Return the full picture, and the smaller version for pages, which is b"" if none is needed."""
    full_file, page_file = io.BytesIO(), io.BytesIO()
    result = decoding.convert(io.BytesIO(data), kind, full_file, page_file)
    output = opened(full_file.getvalue())
    assert (result["size"], result["ending"]) == (output.size, decoding.ENDINGS[str(output.format)])
    return full_file.getvalue(), page_file.getvalue()


def result_of(image: Image.Image, kind: str, **options: Any) -> Image.Image:
    """Save an image in this format, run it through the decoder, and return the full picture."""
    return opened(convert(encoded(image, kind, **options), kind)[0])


def heic(image: Image.Image, **options: Any) -> bytes:
    file = io.BytesIO()
    pillow_heif.from_pillow(image).save(file, enc_params={"preset": "ultrafast"}, **options)
    return file.getvalue()


def swapped_profile() -> bytes:
    """Return an ICC profile that is sRGB with the red and blue primaries (tags rXYZ and bXYZ) swapped."""
    srgb = ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes()
    return srgb.replace(b"rXYZ", b"----").replace(b"bXYZ", b"rXYZ").replace(b"----", b"bXYZ")


@pytest.mark.parametrize("kind", ["JPEG", "PNG", "WEBP"])
@pytest.mark.parametrize(
    ("orientation", "transposition"),
    list(
        # The EXIF orientations 2 to 8, each with the transposition that it undoes.
        enumerate([T.FLIP_LEFT_RIGHT, T.ROTATE_180, T.FLIP_TOP_BOTTOM, T.TRANSPOSE, T.ROTATE_90, T.TRANSVERSE, T.ROTATE_270], 2)
    ),
)
def test_picture_is_rotated_according_to_its_exif_orientation(
    kind: str, orientation: int, transposition: Image.Transpose
) -> None:
    output = result_of(scene().transpose(transposition), kind, exif=exif(orientation))
    assert (output.format, output.size) == (kind, (64, 48)) and shows_scene(output) and not output.getexif()


@pytest.mark.parametrize("orientation", range(1, 9))
def test_strips_give_the_same_pixels_as_scaling_and_turning_the_whole(orientation: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(decoding, "STRIP_ROWS", 7)
    monkeypatch.setattr(decoding, "BAND_COLUMNS", 11)
    monkeypatch.setattr(picture_sizes, "kept", lambda size: (40, 30))
    data = encoded(Image.frombytes("RGB", (67, 50), random.Random(1).randbytes(67 * 50 * 3)), "PNG", exif=exif(orientation))
    expected = ImageOps.exif_transpose(opened(data).resize((40, 30), Image.Resampling.LANCZOS))
    output = opened(convert(data, "PNG")[0])
    assert output.size == expected.size
    assert max(ImageChops.difference(output, expected).tobytes()) <= 2  # Rounding differs.


@pytest.mark.parametrize(("kind", "mode"), [("JPEG", "RGB"), ("JPEG", "CMYK"), ("PNG", "RGBA"), ("WEBP", "RGB"), ("BMP", "RGB")])
def test_mapped_files_do_not_change_the_result(kind: str, mode: str, monkeypatch: pytest.MonkeyPatch) -> None:
    data = encoded(scene((1400, 20)).convert(mode), kind)
    in_memory = convert(data, kind)
    monkeypatch.setattr(mapped_pixels, "MAPPED_BYTES_MIN", 1)
    assert convert(data, kind) == in_memory
    monkeypatch.delattr("os.posix_fallocate", raising=False)  # As on macOS.
    assert convert(data, kind) == in_memory


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux maps images to files")
@pytest.mark.parametrize(("free_bytes_min", "files"), [(0, 1), (1 << 62, 0)])
def test_a_large_image_is_in_an_unnamed_file_unless_the_disk_is_full(
    free_bytes_min: int, files: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr(mapped_pixels, "FREE_BYTES_MIN", free_bytes_min)
    image, mappings = mapped_pixels.new("RGB", (1024, 1024)), Path("/proc/self/maps")
    image.putpixel((1023, 1023), RED)
    assert image.getpixel((1023, 1023)) == RED
    assert mappings.read_text().count(str(tmp_path)) == files and not list(tmp_path.iterdir())
    del image
    assert str(tmp_path) not in mappings.read_text()


@pytest.mark.full
@pytest.mark.parametrize(("side", "status"), [(100, 0), (6000, -signal.SIGKILL)])
def test_on_macos_the_decoder_is_killed_when_it_takes_too_much_memory(side: int, status: int) -> None:
    # Linux passes the peak memory of a process on through `exec`, but not through `fork`.
    program = """
import os, resource
from board_web.forum.pictures import decoding
if child := os.fork():
    print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
else:
    decoding.MEMORY_BYTES = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss + (60 << 20)
    decoding.main("PNG", *(str(os.open(os.devnull, os.O_WRONLY)) for _ in range(2)))
"""
    picture = encoded(Image.new("RGB", (side, side)), "PNG", compress_level=1)
    environment = os.environ | {"PYTHONPATH": str(macos_imitation.DIRECTORY)}
    done = subprocess.run([sys.executable, "-c", program], input=picture, env=environment, capture_output=True, check=True)
    assert done.stdout.decode() == ('{"size": [100, 100], "ending": "png"}' if status == 0 else "") + f"{status}\n"


def test_all_metadata_is_stripped() -> None:
    text = PngImagePlugin.PngInfo()
    text.add_text("Location", SECRET)
    large, second_frame = scene((1400, 100)), scene().rotate(180)
    for kind, data in (
        ("JPEG", photo((1400, 100)) + SECRET.encode()),
        ("PNG", encoded(large, "PNG", pnginfo=text, exif=exif())),
        ("WEBP", encoded(large, "WEBP", exif=exif(), xmp=SECRET.encode())),
        ("WEBP", encoded(scene(), "WEBP", exif=exif(), xmp=SECRET.encode(), save_all=True, append_images=[second_frame])),
        ("GIF", encoded(scene(), "GIF", comment=SECRET)),
        ("HEIF", heic(scene(), exif=exif(), xmp=SECRET.encode())),
    ):
        assert SECRET.encode() in data
        for version in filter(None, convert(data, kind)):
            assert SECRET.encode() not in version and not {"exif", "xmp", "comment", "icc_profile"} & set(opened(version).info)


@pytest.mark.parametrize(
    ("kind", "mode", "options"),
    [
        ("JPEG", "CMYK", {}),
        ("JPEG", "RGB", {"progressive": True}),
        ("JPEG", "RGB", {"exif": b"Exif\0\0damaged", "icc_profile": b"damaged"}),
        ("JPEG", "CMYK", {"icc_profile": swapped_profile()}),
        ("PNG", "P", {}),
        ("PNG", "RGBA", {}),
        ("GIF", "P", {}),
    ],
)
def test_modes_and_variants_keep_their_colours(kind: str, mode: str, options: dict[str, Any]) -> None:
    output = result_of(scene().convert(mode), kind, **options)
    assert output.mode == "RGB" and shows_scene(output)


def test_of_a_jpeg_with_several_pictures_the_first_is_kept() -> None:
    output = opened(convert(encoded(scene(), "MPO", save_all=True, append_images=[Image.new("RGB", (8, 8))]), "JPEG")[0])
    assert output.format == "JPEG" and shows_scene(output)


def test_a_colour_profile_is_applied() -> None:
    red = Image.new("RGB", (64, 64), RED)
    for kind, data in (
        ("JPEG", encoded(red, "JPEG", icc_profile=swapped_profile())),
        ("PNG", encoded(red, "PNG", icc_profile=swapped_profile())),
        ("HEIF", heic(red, icc_profile=swapped_profile())),
    ):
        assert is_near(opened(convert(data, kind)[0]).getpixel((4, 4)), BLUE), kind


# Pillow's modes: "I;16" is 16-bit grey, "1" black and white, "L" grey, "LA" grey with alpha, and "P" a palette.
@pytest.mark.parametrize(
    ("kind", "primaries", "in_srgb"),
    [("HEIF", 12, (216, 69, 50)), ("HEIF", 9, (244, 37, 50)), ("HEIF", 1, (200, 80, 60)), ("AVIF", 12, (216, 69, 50))],
)
def test_colour_primaries_of_an_nclx_box_are_applied(kind: str, primaries: int, in_srgb: tuple[int, int, int]) -> None:
    """In ITU-T H.273, 1 is sRGB, 9 is BT.2020, and 12 is Display P3."""
    image = Image.new("RGB", (64, 64), (200, 80, 60))
    if kind == "HEIF":
        data = heic(image, color_primaries=primaries, transfer_characteristics=13, matrix_coefficients=6, full_range_flag=1)
    else:
        data = encoded(image, kind).replace(b"nclx\0\1", b"nclx\0" + bytes([primaries]))
    assert opened(convert(data, kind)[0]).getpixel((32, 32)) == pytest.approx(in_srgb, abs=5)


@pytest.mark.ci
@pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")
def test_cropping_has_the_limits_of_the_decoder() -> None:
    program = """
import resource, sys
from board_web.forum.pictures import portrait
portrait.main()
print(resource.getrlimit(resource.RLIMIT_AS)[0], open("/proc/self/oom_score_adj").read(), end="", file=sys.stderr)
"""
    done = subprocess.run([sys.executable, "-c", program], input=photo(), capture_output=True, check=True)
    assert done.stderr.decode() == f"{decoding.MEMORY_BYTES} 1000\n"


def test_sixteen_bit_and_transparent_pictures_keep_their_values() -> None:
    assert result_of(Image.new("I;16", (4, 4), 0x8000), "PNG").getpixel((0, 0)) == (128, 128, 128)
    assert result_of(Image.new("1", (4, 4), 1), "PNG").getpixel((0, 0)) == (255, 255, 255)
    assert result_of(Image.new("LA", (4, 4), (9, 77)), "PNG").getpixel((0, 0)) == (9, 9, 9, 77)
    assert result_of(Image.new("RGBA", (4, 4), (*RED, 77)), "WEBP").getchannel("A").getpixel((0, 0)) == 77
    for mode, kind in (("P", "GIF"), ("L", "PNG"), ("I;16", "PNG")):
        assert result_of(Image.new(mode, (4, 4), 0), kind, transparency=0).getchannel("A").getpixel((0, 0)) == 0, mode


def test_heic_is_rotated_once_and_scaled_down_without_seams(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(decoding, "STRIP_ROWS", 16)
    # Lower the limit on pixels, so that the picture is halved. It is scaled in strips of 16 rows.
    monkeypatch.setattr(picture_sizes.fit, "__defaults__", (101 * 75, picture_sizes.KEPT_SIDE))
    output = opened(convert(heic(scene((202, 150)).transpose(T.ROTATE_90), exif=exif(6)), "HEIF")[0])
    assert (output.format, output.size) == ("JPEG", (101, 75)) and shows_scene(output)
    assert all(is_near(output.getpixel((90, y)), BLUE) for y in range(75))


def test_heic_with_ten_bits_or_transparency_is_converted() -> None:
    grey = opened(convert(heic(Image.new("I;16", (64, 64), 0x8000)), "HEIF")[0])
    assert is_near(grey.getpixel((9, 9)), (128, 128, 128))
    translucent = opened(convert(heic(Image.new("RGBA", (64, 64), (*RED, 128))), "HEIF")[0])
    assert translucent.format == "WEBP" and is_near(translucent.getpixel((9, 9)), (*RED, 128))


def test_a_wide_picture_gets_a_version_for_pages() -> None:
    full_version, page_version = convert(photo((2688, 400)), "JPEG")
    assert (opened(full_version).size, opened(page_version).size) == ((2688, 400), (1344, 200)) and shows_scene(
        opened(page_version)
    )
    assert convert(photo((1344, 200)), "JPEG")[1] == b""


def test_scaled_sizes_keep_the_aspect_ratio_within_the_limits() -> None:
    # `fit` limits the pixels and the sides (16,383) of the stored picture, and `for_page` limits the width (1344) shown in pages.
    assert picture_sizes.fit((16320, 12240)) == (4096, 3072)
    assert picture_sizes.fit((1080, 10_000)) == picture_sizes.for_page((1080, 10_000)) == (1080, 10_000)
    assert (picture_sizes.fit((1, 60_000)), picture_sizes.for_page((16_383, 1))) == ((1, 16_383), (1344, 1))


def test_a_photo_in_a_png_is_stored_as_webp() -> None:
    """Random noise stands in for a photo: PNG cannot compress either well."""
    assert result_of(Image.frombytes("RGB", (400, 400), random.Random(1).randbytes(480_000)), "PNG").format == "WEBP"


@pytest.mark.parametrize("kind", ["GIF", "PNG", "WEBP"])
def test_an_animation_keeps_its_frames_and_times(kind: str) -> None:
    first, second = (Image.new("RGB", (16, 16), colour) for colour in (RED, BLUE))
    output = result_of(first, kind, save_all=True, append_images=[second], duration=[50, 300], loop=0)
    colours_and_durations = [
        (frame.convert("RGB").getpixel((8, 8)), frame.info["duration"]) for frame in ImageSequence.Iterator(output)
    ]
    assert (
        [time for _, time in colours_and_durations] == [50, 300]
        and is_near(colours_and_durations[0][0], RED)
        and is_near(colours_and_durations[1][0], BLUE)
    )
    assert output.info["loop"] == 0


@pytest.mark.ci
def test_animation_with_too_many_frames_or_pixels_is_rejected() -> None:
    frames = [Image.new("L", (2, 2), number % 2 * 255) for number in range(picture_sizes.FRAMES_MAX + 1)]
    too_many_frames = encoded(frames[0], "GIF", save_all=True, append_images=frames[1:])
    nine_frames = encoded(frames[0], "GIF", save_all=True, append_images=frames[1:9])
    # Bytes 6 to 9 of a GIF are its width and height.
    too_many_pixels = nine_frames[:6] + struct.pack("<HH", 8000, 8000) + nine_frames[10:]
    for data in (too_many_frames, too_many_pixels):
        with pytest.raises(decoding.Refused, match="too_long"):
            convert(data, "GIF")


@pytest.mark.parametrize(("kind", "output_format"), [("AVIF", "JPEG"), ("BMP", "PNG")])
def test_avif_and_bmp_are_recognized(kind: str, output_format: str) -> None:
    data = encoded(scene().transpose(T.ROTATE_90), kind, exif=exif(6)) if kind == "AVIF" else encoded(scene(), kind)
    output = opened(convert(data, converting.kind_of(io.BytesIO(data)))[0])
    assert output.format == output_format and shows_scene(output) and not output.getexif()


@pytest.mark.parametrize("kind", ["JPEG", "PNG"])
def test_tall_screenshot_keeps_its_width(kind: str) -> None:
    """`kept` gives the stored size. A tall picture may be up to 65,500 pixels high, so that its text stays readable."""
    assert [picture_sizes.kept(size) for size in ((860, 40_000), (1080, 131_000))] == [(860, 40_000), (540, 65_500)]
    noise = Image.frombytes("RGB", (8, 20_000), random.Random(1).randbytes(480_000))
    assert result_of(noise, kind).size == noise.size


@pytest.mark.parametrize("progressive", [False, True])
def test_a_jpeg_may_lack_its_end_marker_but_no_pixels(progressive: bool) -> None:
    data = encoded(Image.frombytes("L", (64, 64), random.Random(1).randbytes(4096)), "JPEG", progressive=progressive)
    assert convert(data[:-2], "JPEG") == convert(data, "JPEG")  # The last two bytes are the end marker.
    with pytest.raises(decoding.Refused, match="damaged"):
        convert(data[:-200], "JPEG")
