"""Size limits for uploaded pictures, and the sizes at which they are stored. The decoder imports this without Django."""

import math

Size = tuple[int, int]

MEGABYTES_MAX = 100  # The limit on an uploaded file. A photo of 200 megapixels has 30 to 60 MB.
BYTES_MAX = MEGABYTES_MAX * 10**6
# The first limit is for JPEG and HEIC, which cameras write. Other decoders need more memory for each pixel.
PHOTO_MEGAPIXELS_MAX, MEGAPIXELS_MAX = 250, 80
# Limits on an animation. The megapixels are those of all frames together.
FRAMES_MAX, ANIMATION_MEGAPIXELS_MAX = 1000, 400
ALT_MAX = 300  # The most characters of a picture's alternative text.

# Limits on the stored ("kept") picture. Limiting the area instead of a side keeps tall pictures readable. KEPT_SIDE is WebP's.
KEPT_PIXELS, KEPT_SIDE = 4096 * 3072, 16_383
# A long screenshot is at least three times as high as wide. Its height is limited to what libjpeg can write.
LONG_RATIO, LONG_PIXELS, LONG_WIDTH, LONG_HEIGHT = 3, 64_000_000, 2560, 65_500
PAGE_WIDTH = 1344  # Twice the width of the text column, for high-density screens.


def fit(size: Size, pixels: int = KEPT_PIXELS, width: int = KEPT_SIDE) -> Size:
    """Scale a size down to fit these limits, keeping its aspect ratio."""
    scale = min(1, math.sqrt(pixels / math.prod(size)), width / size[0], KEPT_SIDE / size[1])
    return max(1, round(size[0] * scale)), max(1, round(size[1] * scale))


def kept(size: Size) -> Size:
    """Return the stored size of a still picture. A long screenshot has higher limits, so that its text stays readable."""
    width, height = size
    if height < LONG_RATIO * width:
        return fit(size)
    scale = min(1, math.sqrt(LONG_PIXELS / (width * height)), LONG_WIDTH / width, LONG_HEIGHT / height)
    return max(1, round(width * scale)), round(height * scale)


def for_page(size: Size) -> Size:
    """Return the size of the version shown in pages. Do not change this rule, because stored files depend on it."""
    return size if size[0] <= PAGE_WIDTH else (PAGE_WIDTH, max(1, round(size[1] * PAGE_WIDTH / size[0])))
