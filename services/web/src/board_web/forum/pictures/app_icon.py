"""The subprocess that makes a home screen's icon. It takes the side in pixels, and a colour or else a logo on standard input."""

import math
import sys

from PIL import Image, ImageDraw

from board_web.forum.pictures import decoding

SAFE_ZONE = 0.8  # A phone may cut off all that is outside a circle of this diameter (Web Application Manifest, "maskable").

if __name__ == "__main__":
    decoding.restrain()
    side, colour = int(sys.argv[1]), sys.argv[2]
    logo = Image.new("RGBA", (640, 640), colour) if colour else Image.open(sys.stdin.buffer).convert("RGBA")
    for y, right in ((140, 600), (320, 600), (500, 400)) if colour else ():  # Without a logo, the three lines of icon.svg.
        ImageDraw.Draw(logo).rounded_rectangle((40, y - 45, right, y + 45), 45, "white")
    # The logo's corner gives the background. The icon is opaque, because iOS shows transparent pixels as black.
    logo = Image.alpha_composite(Image.new("RGBA", logo.size, "white"), logo).convert("RGB")
    icon, scale = Image.new("RGB", (side, side), logo.getpixel((0, 0))), SAFE_ZONE * side / math.hypot(*logo.size)
    logo = logo.resize((math.ceil(logo.width * scale), math.ceil(logo.height * scale)), Image.Resampling.LANCZOS)
    icon.paste(logo, ((side - logo.width) // 2, (side - logo.height) // 2))
    icon.save(sys.stdout.buffer, "PNG")
