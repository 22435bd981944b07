"""The subprocess that crops avatars and thumbnails: `python -m board_web.forum.pictures.portrait`, from standard input to output.

With `--whole` it only scales the picture, as a logo needs. Its input is never a raw upload, but a picture that the module
`decoding` has re-encoded. It is a separate process, with the same limits, so that the server does not load Pillow.
"""

import io
import sys

from PIL import Image, ImageChops, ImageFilter, ImageOps

from board_web.forum.pictures import decoding, mapped_pixels

SIDE = 192  # In pixels: three times the displayed size, for high-density screens.
LOGO_RATIO_MAX = 3  # A logo may be this many times as wide as SIDE.
STRIP_ROWS = 8  # Rows of the result that are scaled at a time. Pillow would copy a whole transparent picture.
DARK, LIGHT = 70, 200  # A grey value below the first is lost on a dark ground, and one from the second on a light ground.
OUTLINE_SHARE_MIN = 0.1  # A colour matters if this much of the outline has it.
ALPHA_STEP_MIN = 32  # A smaller change of opacity is an artefact of scaling, and no outline.


def _scaled(image: Image.Image, *, whole: bool) -> Image.Image:
    """Scale a logo to fit. Of other pictures keep a square: the middle of a wide one, and the top, where heads are, of others."""
    scale = min(1, LOGO_RATIO_MAX * SIDE / image.width, SIDE / image.height) if whole else SIDE / min(image.size)
    size = max(1, round(image.width * scale)), max(1, round(image.height * scale))
    result = Image.new("RGBA", size if whole else (SIDE, SIDE))
    left = (size[0] - result.width) // 2
    for top in range(0, result.height, STRIP_ROWS):
        box = left, top, left + result.width, min(top + STRIP_ROWS, result.height)
        result.paste(decoding.scaled_part(image, size, box), (0, top))
    return result


def _ground_for(image: Image.Image) -> str | None:
    """Return a colour to put behind a transparent picture whose outline would vanish on the light ground that pages give it."""
    alpha = image.getchannel("A")
    steps = ImageChops.subtract(alpha, alpha.filter(ImageFilter.MinFilter(3)))
    greys = image.convert("L").histogram(steps.point(lambda step: step >= ALPHA_STEP_MIN))
    if sum(greys[LIGHT:]) <= OUTLINE_SHARE_MIN * sum(greys):
        return None
    return "#767676" if sum(greys[:DARK]) > OUTLINE_SHARE_MIN * sum(greys) else "#24262b"  # The first suits black and white.


def main() -> None:
    decoding.restrain()
    whole = "--whole" in sys.argv
    image: Image.Image = Image.open(io.BytesIO(sys.stdin.buffer.read()))
    image.draft(None, (SIDE, SIDE))  # Lets a JPEG be decoded at a reduced size.
    mapped_pixels.attach(image)
    image = _scaled(image, whole=whole)
    if ground := _ground_for(image):
        if whole:  # A margin keeps the logo off the edge of its ground.
            image = _scaled(ImageOps.expand(image, image.height // 6), whole=True)
        image = Image.alpha_composite(Image.new("RGBA", image.size, ground), image)
    if for_mail := "--mail" in sys.argv:  # Every mail carries the logo, so it has only twice the displayed size.
        image.thumbnail((SIDE, SIDE // LOGO_RATIO_MAX), Image.Resampling.LANCZOS)
    image.save(sys.stdout.buffer, "PNG" if for_mail else "WEBP")


if __name__ == "__main__":
    main()
