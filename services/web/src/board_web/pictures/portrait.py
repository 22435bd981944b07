"""The subprocess that crops avatars and thumbnails: `python -m board_web.pictures.portrait`, from standard input to output.

With `--whole` it only scales the picture, as a logo needs. Its input is never a raw upload, but a picture that the module
`decoding` has re-encoded. It is a separate process so that the server does not load Pillow.
"""

import io
import sys

from PIL import Image, ImageOps

SIDE = 192  # In pixels: three times the displayed size, for high-density screens.
LOGO_RATIO_MAX = 3  # A logo may be this many times as wide as SIDE.


def main() -> None:
    image: Image.Image = Image.open(io.BytesIO(sys.stdin.buffer.read()))
    output = io.BytesIO()
    image.draft(None, (SIDE, SIDE))  # Lets a JPEG be decoded at a reduced size.
    if "--whole" in sys.argv:
        image = image.convert("RGBA")
        image.thumbnail((LOGO_RATIO_MAX * SIDE, SIDE), Image.Resampling.LANCZOS)
    else:
        image = ImageOps.fit(image, (SIDE, SIDE), Image.Resampling.LANCZOS)
    image.save(output, "WEBP")
    sys.stdout.buffer.write(output.getvalue())


if __name__ == "__main__":
    main()
