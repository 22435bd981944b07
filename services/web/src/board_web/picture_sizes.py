"""How large a picture may be, and how large it is kept. Without Django: the process that decodes reads this as well."""

import math

Size = tuple[int, int]

# Of a file as it is sent. A photo of 200 megapixels has 30 to 60 MB.
MEGABYTES_MAX = 100
BYTES_MAX = MEGABYTES_MAX * 10**6
# JPEG and HEIC, which cameras write; and the others, whose decoders need more memory for each pixel.
PHOTO_MEGAPIXELS_MAX, MEGAPIXELS_MAX = 250, 80
# An animation, with the pixels of all its frames.
FRAMES_MAX, ANIMATION_MEGAPIXELS_MAX = 1000, 400
ALT_MAX = 300

# Pixels are bounded, not the longer side: a screenshot of a long page stays readable. WebP allows no longer side than this.
KEPT_PIXELS, KEPT_SIDE = 4096 * 3072, 16_383
# A long capture is at least three times as high as wide. Its height is bounded by what libjpeg can write.
LONG_RATIO, LONG_PIXELS, LONG_WIDTH, LONG_HEIGHT = 3, 64_000_000, 2560, 65_500
# Twice the width of a text, for dense screens.
PAGE_WIDTH = 1344


def fit(size: Size, pixels: int = KEPT_PIXELS, width: int = KEPT_SIDE) -> Size:
    """The same shape within these bounds, and never larger than it was."""
    scale = min(1, math.sqrt(pixels / math.prod(size)), width / size[0], KEPT_SIDE / size[1])
    return max(1, round(size[0] * scale)), max(1, round(size[1] * scale))


def kept(size: Size) -> Size:
    """Return the stored size of a still picture. A long capture has wider bounds, so that its text stays readable."""
    width, height = size
    if height < LONG_RATIO * width:
        return fit(size)
    scale = min(1, math.sqrt(LONG_PIXELS / (width * height)), LONG_WIDTH / width, LONG_HEIGHT / height)
    return max(1, round(width * scale)), round(height * scale)


def for_page(size: Size) -> Size:
    """That of the version for pages. Pictures that are stored depend on this rule."""
    return size if size[0] <= PAGE_WIDTH else (PAGE_WIDTH, max(1, round(size[1] * PAGE_WIDTH / size[0])))
