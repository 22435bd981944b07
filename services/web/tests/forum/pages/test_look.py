"""Checks the stylesheet and templates: WCAG contrast in both themes with every accent, and no inline styles or scripts.

A "token" is a CSS variable of _tokens.css, which has a colour for the light and one for the dark theme. The accent is the site's
main colour, which staff choose.
"""

import math
import re
from collections import Counter
from pathlib import Path
from typing import Any

import pytest
from board_web.base.site.models import Accent
from board_web.forum.pages import icons
from django.contrib.staticfiles.storage import staticfiles_storage

WEB = Path(__file__).resolve().parents[3] / "src" / "board_web"
PAGES = WEB / "forum" / "pages"
TOKENS_FILE = PAGES / "static" / "styles" / "_tokens.css"
# A hex colour, or oklch(...) with up to two levels of nested parentheses.
COLOUR = r"#\w+|oklch\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\)"
# Token name -> [light colour, dark colour].
TOKENS = {name: pair for name, *pair in re.findall(rf"--([\w-]+): light-dark\(({COLOUR}), ({COLOUR})\)", TOKENS_FILE.read_text())}
# The (name, hue, chroma) of each accent.
ACCENTS = re.findall(r'^  \[data-accent="(\w+)"\].*--hue: ([\d.]+); --chroma: ([\d.]+);', TOKENS_FILE.read_text(), re.MULTILINE)
# The tokens that are used as backgrounds, and those used for text.
BACKGROUNDS = ("bg", "sheet", "well", "float", "tint")
TEXTS = ("text", "soft", "muted", "accent", "warn", "bad", "ok")


def linear_rgb(colour, **variables):
    """The linear sRGB of #rgb, #rrggbb or oklch(), by the matrices of CSS Color 4. `variables` are the values of var(--name)."""
    if colour.startswith("#"):
        digits = colour[1:] if len(colour) == 7 else "".join(digit * 2 for digit in colour[1:])
        parts = [int(digits[at : at + 2], 16) / 255 for at in (0, 2, 4)]
        return [part / 12.92 if part <= 0.04045 else ((part + 0.055) / 1.055) ** 2.4 for part in parts]
    colour = re.sub(r"var\(--(\w+)\)", lambda found: str(variables[found[1]]), colour)
    colour = re.sub(r"calc\((\S+) \* (\S+?)\)", lambda found: str(float(found[1]) * float(found[2])), colour)
    lightness, chroma, hue = map(float, re.findall(r"[\d.]+", colour))
    # OKLCH -> Oklab -> LMS (the responses of the eye's cones) -> linear sRGB.
    a, b = chroma * math.cos(math.radians(hue)), chroma * math.sin(math.radians(hue))
    cones = [(lightness + x * a + y * b) ** 3 for x, y in ((0.39634, 0.2158), (-0.10556, -0.06385), (-0.08948, -1.29149))]
    rows = (4.07674, -3.30771, 0.23097), (-1.26844, 2.60976, -0.34132), (-0.0042, -0.70342, 1.70761)
    return [min(1, max(0, sum(factor * cone for factor, cone in zip(row, cones, strict=True)))) for row in rows]


def contrast(colour, other, **variables):
    """Return the contrast ratio of two colours, as WCAG defines it."""
    colours = linear_rgb(colour, **variables), linear_rgb(other, **variables)
    dark, light = sorted(0.2126 * red + 0.7152 * green + 0.0722 * blue for red, green, blue in colours)
    return (light + 0.05) / (dark + 0.05)


def test_contrast_is_computed_as_browsers_do():
    assert contrast("#767676", "#fff") == pytest.approx(4.54, abs=0.01)
    assert linear_rgb("oklch(0.628 0.2577 29.23)") == pytest.approx([1, 0, 0], abs=0.01)


@pytest.mark.parametrize("theme", [0, 1], ids=["light", "dark"])
def test_every_text_colour_has_enough_contrast_on_every_background(theme):
    assert [name for name, _, _ in ACCENTS] == Accent.values
    # (foreground, background, minimum ratio). WCAG AA asks for 4.5 for text, and 3 for borders ("edge").
    pairs = [(text, ground, 4.5) for text in TEXTS for ground in BACKGROUNDS]
    pairs += [("edge", ground, 3.0) for ground in ("bg", "sheet", "well")]
    pairs += [("on-accent", "accent", 4.5), ("text", "mark", 4.5), ("muted", "mark", 4.5), ("sheet", "bad", 4.5)]
    pairs += [(text, f"{kind}-tint", 4.5) for kind in ("warn", "bad", "ok") for text in (kind, "text", "muted", "accent")]
    weak = {
        f"{text} on {ground} with {accent}: {found:.2f}"
        for accent, hue, chroma in ACCENTS
        for text, ground, needed in pairs
        if (found := contrast(TOKENS[text][theme], TOKENS[ground][theme], hue=hue, chroma=chroma)) < needed
    }
    assert weak == set()
    # Avatars show an initial in "ink" on "wash", in one of several hues.
    hues = re.findall(r"--h: (\d+);", TOKENS_FILE.read_text())
    assert min(contrast(TOKENS["ink"][theme], TOKENS["wash"][theme], h=hue) for hue in hues) >= 4.5


def stylesheet():
    with staticfiles_storage.open(staticfiles_storage.stored_name("board.css")) as file:
        return file.read().decode()


def test_every_colour_is_a_token():
    parts = [path for path in WEB.glob("**/static/styles/*.css") if path != TOKENS_FILE]
    assert len(parts) > 5
    assert [path.name for path in parts if re.search(r"#[0-9a-fA-F]{3,8}\b|rgb|hsl", path.read_text("utf-8"))] == []
    assert set(re.findall(r"var\(--([\w-]+)\)", stylesheet())) <= set(re.findall(r"--([\w-]+):", stylesheet()))


def test_the_stylesheet_has_the_icons_in_use_and_their_licence():
    assert ".icon-bell{" in stylesheet() and ".icon-pizza{" not in stylesheet()  # No template uses the pizza icon.
    with staticfiles_storage.open(icons.LICENCE) as file:
        assert b"Lucide Contributors" in file.read()
    with pytest.raises(LookupError, match="no icon 'no-such-thing'"):
        icons.stylesheet(icons.names_in(['<a class="icon-no-such-thing">']))


@pytest.mark.parametrize("path", sorted(PAGES.rglob("*.html")), ids=lambda path: path.name)
def test_no_template_has_inline_styles_or_scripts(path: Path) -> None:
    """The content security policy would block them."""
    assert re.findall(r"\sstyle=|<style|\son[a-z]{4,}=|<script(?! src)|javascript:", path.read_text(encoding="utf-8")) == []


def test_content_security_policy_forbids_inline_code(guest: Any) -> None:
    policy = guest.get("/").response["Content-Security-Policy"]
    assert "default-src 'self'" in policy and "unsafe" not in policy


def test_scripts_define_no_name_twice() -> None:
    """All scripts are joined into one file (`pages.storage`), where a second definition would replace the first."""
    scripts = [path.read_text("utf-8") for path in WEB.glob("**/static/scripts/*.js")]
    names = re.findall(r"^(?:async )?(?:function|const|let) (\w+)", "\n".join(scripts), re.MULTILINE)
    assert len(scripts) > 1 and [name for name, count in Counter(names).items() if count > 1] == []
