"""The subprocess that crops avatars and thumbnails: `python -m board_web.pictures.portrait`, from standard input to output.

With `--whole` it only scales the picture, as a logo needs. Its input is always the output of `decoding`, never an upload. It is a
separate process so that the server does not load Pillow.
"""

import io
import sys

from PIL import Image, ImageOps

# Three times the displayed size, for high-density screens.
SIDE = 192
LOGO_RATIO_MAX = 3


def main() -> None:
    image: Image.Image = Image.open(io.BytesIO(sys.stdin.buffer.read()))
    output = io.BytesIO()
    image.draft(None, (SIDE, SIDE))
    if "--whole" in sys.argv:
        image = image.convert("RGBA")
        image.thumbnail((LOGO_RATIO_MAX * SIDE, SIDE), Image.Resampling.LANCZOS)
    else:
        image = ImageOps.fit(image, (SIDE, SIDE), Image.Resampling.LANCZOS)
    image.save(output, "WEBP")
    sys.stdout.buffer.write(output.getvalue())


if __name__ == "__main__":
    main()
