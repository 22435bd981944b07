"""Rewrites rendered HTML so that consecutive pictures form a gallery, and attachments on their own lines become cards.

It works on the sanitized HTML of `markup.markdown`, in which users' `<` and `"` are escaped, so no text can imitate these tags.
"""

import re

from django.template.defaultfilters import filesizeformat
from django.utils.safestring import SafeString, mark_safe

from board_web.forum.pictures.models import COUNTED_BYTES_MIN, Picture
from board_web.shared.markup.picture_addresses import FILE_PREFIX, ID, PREFIX

# A card is a box with a file's icon, name, type and size. Sizes are queried for at most this many cards of a page.
SIZES_MAX = 500
# By file extension: the CSS classes for the card's colour and icon.
SYMBOLS = {
    "pdf": "c0 icon-file-text",
    "gpx": "c3 icon-route",
    "zip": "c6 icon-file-archive",
    **dict.fromkeys(("xls", "xlsx", "ods", "csv"), "c2 icon-file-spreadsheet"),
    **dict.fromkeys(("ppt", "pptx", "odp"), "c1 icon-presentation"),
}
OTHER_SYMBOL = "c5 icon-file-text"
# Any HTML attributes. `++` and `*+` never backtrack. Groups use a plain `*`, as Python before 3.11.5 has a bug (gh-106052).
_ATTRIBUTES = r'(?: [a-z]++="[^"]*+")*'
_PICTURE = re.compile(rf'<a href="{PREFIX}[^"]++"{_ATTRIBUTES}><img{_ATTRIBUTES}></a>')  # A link around one image.
# A link to an attachment. The groups are its path, id, extension and name.
_FILE = re.compile(rf'<a href="({FILE_PREFIX}({ID})\.([a-z]++))"{_ATTRIBUTES}>([^<]++)</a>')
_BETWEEN = r'(?:\s|<br>|</p>\s*+<p(?: dir="[a-z]++")?>)*'  # White space, line breaks and paragraph boundaries.
_GALLERY = re.compile(rf"{_PICTURE.pattern}(?:{_BETWEEN}{_PICTURE.pattern})+(?:<br>)?")  # Two or more in a row.
_LINE_START = r'(?:(?<=<p>)|(?<=<p dir="ltr">)|(?<=<p dir="rtl">)|(?<=<br>\n))'  # Just after a <p> or a <br>.
# One or more attachment links that have their lines to themselves.
_LINES_OF_FILES = re.compile(rf"{_LINE_START}{_FILE.pattern}(?:{_BETWEEN}{_FILE.pattern})*(?:<br>|(?=</p>))")


def with_galleries_and_cards(html: SafeString) -> SafeString:
    """Return rendered texts with galleries and cards. Only a text with attachments costs a query."""
    result: str = html
    if FILE_PREFIX in result and (ids := [file_id for _path, file_id, _ending, _name in _FILE.findall(result)]):
        with_size = Picture.objects.filter(id__in=ids[:SIZES_MAX]).exclude(stored_bytes=COUNTED_BYTES_MIN)  # Those are smaller.
        sizes = dict(with_size.values_list("id", "stored_bytes"))
        result = _LINES_OF_FILES.sub(lambda run: _cards(run[0], sizes), result)
    if PREFIX in result:  # The beginning of every picture's URL path.
        result = _GALLERY.sub(lambda run: f'<span class="gallery">{"".join(_PICTURE.findall(run[0]))}</span>', result)
    return mark_safe(result)  # noqa: S308 - safe HTML and literal tags


def _cards(links: str, sizes: dict[str, int]) -> str:
    cards = (
        f'<a class="file" href="{path}"><span class="symbol {SYMBOLS.get(ending, OTHER_SYMBOL)}"></span>'
        f'<span class="grow"><b dir="auto">{name}</b> <span class="quiet">{ending.upper()}'
        f"{f' · {filesizeformat(sizes[file_id])}' if file_id in sizes else ''}</span></span></a>"
        for path, file_id, ending, name in _FILE.findall(links)
    )
    return f'<span class="files">{"".join(cards)}</span>'
