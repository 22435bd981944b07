"""Generates test images with the metadata and orientation that cameras write, and checks processed ones."""

import io
from typing import Any

from PIL import ExifTags, Image

RED, BLUE = (255, 0, 0), (0, 0, 255)
# A marker that is written into every kind of metadata, so that tests can check that it is stripped.
SECRET = "Namsan-gil 105"


def encoded(image: Image.Image, kind: str, **options: Any) -> bytes:
    file = io.BytesIO()
    image.save(file, kind, **options)
    return file.getvalue()


def opened(data: bytes) -> Image.Image:
    return Image.open(io.BytesIO(data))


def scene(size: tuple[int, int] = (64, 48)) -> Image.Image:
    """Blue, with a red upper left quarter."""
    image = Image.new("RGB", size, BLUE)
    image.paste(RED, (0, 0, size[0] // 2, size[1] // 2))
    return image


def exif(orientation: int = 1) -> bytes:
    """Return EXIF data with this orientation and a GPS location."""
    tags = Image.Exif()
    tags[ExifTags.Base.Orientation], tags[ExifTags.Base.ImageDescription] = orientation, SECRET
    tags[ExifTags.IFD.GPSInfo] = {ExifTags.GPS.GPSLatitudeRef: "N", ExifTags.GPS.GPSLatitude: (37.0, 33.0, 4.0)}
    return tags.tobytes()


def photo(size: tuple[int, int] = (64, 48)) -> bytes:
    """The scene from a phone that was held upright: its pixels lie on their side."""
    return encoded(scene(size).transpose(Image.Transpose.ROTATE_90), "JPEG", exif=exif(6), comment=SECRET, xmp=SECRET.encode())


def is_near(found: Any, colour: tuple[int, ...], by: int = 12) -> bool:
    return all(abs(channel - other) <= by for channel, other in zip(found, colour, strict=True))


def shows_scene(image: Image.Image) -> bool:
    """Whether the image shows the test scene upright and not mirrored."""
    quarters = [image.convert("RGB").getpixel((image.width * x // 4, image.height * y // 4)) for y in (1, 3) for x in (1, 3)]
    return all(map(is_near, quarters, (RED, BLUE, BLUE, BLUE)))
