"""The icons of the pages, which come from the `lucide` package and become part of the stylesheet.

An element with the class `icon-NAME` has that icon in front of its content, and a CSS rule can use `var(--icon-NAME)`. NAME is
one of https://lucide.dev/icons, with `-filled` behind it for a solid shape. Only the icons that are used are sent.
"""

import re
from collections.abc import Iterable
from importlib import metadata, resources
from urllib.parse import quote
from zipfile import ZipFile

LICENCE = "LICENSE-lucide.txt"
FILLED = "-filled"
# Matches `icon-NAME` and `--icon-NAME`, but not `--icon-size` and `--icon-colour`, which are properties of components.css.
_NAME = re.compile(r"(?:(?<=--)|(?<![\w-]))icon-(?!size\b|colour\b)([a-z0-9]+(?:-[a-z0-9]+)*)")
_SHAPES = re.compile(r"<svg[^>]*>(.*)</svg>", re.DOTALL)
_SVG = (
    "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 24 24' fill='{fill}' stroke='black' stroke-width='2' "
    "stroke-linecap='round' stroke-linejoin='round'>{shapes}</svg>"
)


def names_in(sources: Iterable[str]) -> set[str]:
    return {name for source in sources for name in _NAME.findall(source)}


def stylesheet(names: set[str]) -> str:
    """Return the CSS that defines these icons. Raises LookupError if Lucide has none of such a name."""
    with (resources.files("lucide") / "lucide.zip").open("rb") as file, ZipFile(file) as archive:
        images = "".join(f'--icon-{name}:url("{_data_url(archive, name)}");' for name in sorted(names))
    classes = "".join(f".icon-{name}{{--icon:var(--icon-{name})}}" for name in sorted(names))
    return f"/* The icons are Lucide's; see {LICENCE}. */\n@layer tokens{{:root{{{images}}}{classes}}}\n"


def licence() -> str:
    return metadata.distribution("lucide").read_text("licenses/LICENSE") or ""


def _data_url(archive: ZipFile, name: str) -> str:
    try:
        source = archive.read(f"{name.removesuffix(FILLED)}.svg").decode()
    except KeyError:
        raise LookupError(f"Lucide has no icon {name!r}; https://lucide.dev/icons lists their names") from None
    shapes = " ".join(_SHAPES.findall(source)[0].split()).replace('"', "'").replace(" /> ", "/>")
    svg = _SVG.format(fill="black" if name.endswith(FILLED) else "none", shapes=shapes)
    return "data:image/svg+xml," + quote(svg, safe=" '=/:,<>")
