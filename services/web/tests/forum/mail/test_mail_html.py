"""Checks that the colours in HTML mail match the stylesheet's. The mail's content is tested with the plain text part.

The stylesheet defines its colours as CSS variables ("tokens") in oklch(), while `mail_html` has hex copies of the light theme's.
The accent is the site's main colour, which staff choose.
"""

import math
import re
from pathlib import Path

import board_web
from board_web.base.site.models import Accent
from board_web.forum.mail import mail_html

TOKENS = (Path(board_web.__file__).parent / "forum/pages/static/styles/_tokens.css").read_text("utf-8")
# Björn Ottosson's matrices, from Oklab to the cube roots of LMS, and from LMS to linear sRGB.
TO_LMS = ((1, 0.3963377774, 0.2158037573), (1, -0.1055613458, -0.0638541728), (1, -0.0894841775, -1.291485548))
TO_RGB = (
    (4.0767416621, -3.3077115913, 0.2309699292),
    (-1.2684380046, 2.6097574011, -0.3413193965),
    (-0.0041960863, -0.7034186147, 1.707614701),
)


def hex_of(lightness: str, chroma: str, hue: str) -> str:
    """Convert an OKLCH colour to #rrggbb."""
    angle = math.radians(float(hue))
    lab = float(lightness), float(chroma) * math.cos(angle), float(chroma) * math.sin(angle)
    lms = [sum(a * b for a, b in zip(row, lab, strict=True)) ** 3 for row in TO_LMS]
    linear = [min(1, max(0, sum(a * b for a, b in zip(row, lms, strict=True)))) for row in TO_RGB]
    return "#" + "".join(f"{round(255 * (12.92 * x if x <= 0.0031308 else 1.055 * x ** (1 / 2.4) - 0.055)):02x}" for x in linear)


def light(token: str) -> list[str]:
    """Return the lightness and the chroma of a token in the light theme."""
    return re.search(rf"--{token}: light-dark\(oklch\((\S+ \S+)", TOKENS)[1].split()


def test_accent_colours_match_the_stylesheet() -> None:
    found = re.findall(r'data-accent="(\w+)"\]:checked\) { --hue: (\d+); --chroma: ([\d.]+);', TOKENS)
    assert {name: hex_of(light("accent")[0], chroma, hue) for name, hue, chroma in found} == mail_html.ACCENTS
    assert set(mail_html.ACCENTS) == set(Accent.values)


def test_avatar_colours_match_the_stylesheet() -> None:
    """Each CSS class .cN gives an avatar a hue. The token "wash" is its background, and "ink" the colour of its initial."""
    hues = re.findall(r"\.(c\d) { --h: (\d+);", TOKENS)
    assert {name: (hex_of(*light("wash"), hue), hex_of(*light("ink"), hue)) for name, hue in hues} == mail_html.AVATARS
