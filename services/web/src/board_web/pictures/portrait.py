"""The process that crops avatars and thumbnails: `python -m board_web.pictures.portrait`, from standard input to output.

With `--whole` it cuts nothing off, and fills the square with transparent margins, as a logo needs.

Its input is what `decoding` has written, never an upload. It is a process so that the server does not load Pillow.
"""

import io
import sys

from PIL import Image, ImageOps

# Three times the size on a page, for dense screens.
SIDE = 192


def main() -> None:
    image, output = Image.open(io.BytesIO(sys.stdin.buffer.read())), io.BytesIO()
    image.draft(None, (SIDE, SIDE))
    if "--whole" in sys.argv:
        # `ImageOps.pad` would round the short side of a very narrow picture to zero, and fail.
        width, height = (max(1, round(side * SIDE / max(image.size))) for side in image.size)
        square = Image.new("RGBA", (SIDE, SIDE))
        scaled = image.convert("RGBA").resize((width, height), Image.Resampling.LANCZOS)
        square.paste(scaled, ((SIDE - width) // 2, (SIDE - height) // 2))
    else:
        square = ImageOps.fit(image, (SIDE, SIDE), Image.Resampling.LANCZOS)
    square.save(output, "WEBP")
    sys.stdout.buffer.write(output.getvalue())


if __name__ == "__main__":
    main()
