"""The static files storage. It bundles all scripts and all styles into one file each, to save requests on a first visit."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from django.core.files.base import ContentFile
from servestatic.storage import CompressedManifestStaticFilesStorage

from board_web.forum.pages import icons

SCRIPT, STYLESHEET = "board.js", "board.css"
PARTS, STYLES = "scripts/", "styles/"  # The directories of the source files for SCRIPT and STYLESHEET.
BUNDLES = (SCRIPT, STYLESHEET, icons.LICENCE)
PACKAGE = Path(__file__).resolve().parents[2]
# The files that produce HTML, and so can name icons.
NAMING_ICONS = ("**/templates/**/*.html", "**/templatetags/*.py", "forum/pictures/presenting.py")
# Comments would be a quarter of the script's download. Their lines stay empty, which preserves the line numbers.
# Indentation goes too, so no string in these scripts may span lines.
_COMMENT_LINE_OR_INDENT = re.compile(r"^ *//.*|^ +", re.MULTILINE)
_CSS_COMMENT_OR_INDENT = re.compile(r"/\*.*?\*/|^ +", re.DOTALL | re.MULTILINE)
# White space around punctuation goes too, so no string in these styles may have a space there.
_CSS_SPACE = re.compile(r"(?<=[{};:,])\s+|\s+(?=[{}])")


class PagesStorage(CompressedManifestStaticFilesStorage):  # type: ignore[misc] # it has no types
    """Joins the files in PARTS to SCRIPT, and those in STYLES to STYLESHEET with the icons, in the order of their names."""

    def post_process(self, paths: dict[str, Any], dry_run: bool = False, **options: Any) -> Iterator[Any]:
        made = bundle(paths)
        for name, content in made.items():
            self.delete(name)
            self.save(name, ContentFile(content.encode()))
        yield from super().post_process(paths | {name: (self, name) for name in made}, dry_run, **options)


def bundle(paths: dict[str, Any]) -> dict[str, str]:
    """Return the contents of BUNDLES by name, and remove their source files from `paths`."""
    styles = _CSS_COMMENT_OR_INDENT.sub("", _pop_directory(paths, STYLES))
    styles = _CSS_SPACE.sub("", styles)
    sources = (path.read_text("utf-8") for pattern in NAMING_ICONS for path in PACKAGE.glob(pattern))
    return {
        SCRIPT: _COMMENT_LINE_OR_INDENT.sub("", _pop_directory(paths, PARTS)),
        STYLESHEET: styles + icons.stylesheet(icons.names_in([styles, *sources])),
        icons.LICENCE: icons.licence(),
    }


def _pop_directory(paths: dict[str, Any], directory: str) -> str:
    """Remove the files of this directory from `paths`, and return their joined contents."""
    contents = []
    for name in sorted(collected for collected in paths if collected.startswith(directory)):
        storage, path = paths.pop(name)
        with storage.open(path) as file:
            contents.append(file.read().decode())
    return "\n".join(contents)
