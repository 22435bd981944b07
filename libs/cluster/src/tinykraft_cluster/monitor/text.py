"""Plain text for a terminal or a pipe: aligned tables, and a screen that is redrawn in place.

The board's other commands use rich for this. With its dependencies it would take the monitor's installation over 30 MB.
"""

import shutil
import sys
import unicodedata
from collections.abc import Iterable, Sequence

_COLUMN_GAP = "  "
# Control sequences of ECMA-48: move the cursor up to the start of an earlier line, and erase everything below it.
_UP_AND_ERASE = "\x1b[{lines}F\x1b[J"


def printable(text: str) -> str:
    """Escape line breaks and other control characters. Any client can choose a group's name, and it must not steer a terminal."""
    return "".join(repr(character)[1:-1] if _is_control(character) else character for character in text)


def _is_control(character: str) -> bool:
    return unicodedata.category(character) in ("Cc", "Zl", "Zp")


def width_of(text: str) -> int:
    """Return the number of columns that a terminal uses for the text. A syllable of Hangul takes two, and an accent none."""
    if text.isascii():
        return len(text)
    spacing = [character for character in text if not unicodedata.combining(character)]
    return sum(2 if unicodedata.east_asian_width(character) in ("W", "F") else 1 for character in spacing)


def shortened(text: str, width: int) -> str:
    """Return the text, or as much of its beginning as fits into `width` columns together with an ellipsis."""
    if width_of(text) <= width:
        return text
    kept = text[:width]
    while kept and width_of(kept) >= width:
        kept = kept[:-1]
    return f"{kept}…"


def table(columns: Sequence[str], rows: Iterable[Sequence[object]]) -> list[str]:
    """Return the lines of a table without borders, like those of Kafka's tools. None is shown as a dash."""
    cells = [columns, *(["-" if value is None else printable(str(value)) for value in row] for row in rows)]
    widths = [max(map(width_of, column)) for column in zip(*cells, strict=True)]
    return [_COLUMN_GAP.join(map(_padded, row, widths)).rstrip() for row in cells]


def _padded(text: str, width: int) -> str:
    return text + " " * (width - width_of(text))


def print_lines(lines: Iterable[str]) -> None:
    sys.stdout.writelines(f"{printable(line)}\n" for line in lines)
    sys.stdout.flush()


def warn(program: str, warnings: Iterable[str]) -> None:
    sys.stderr.writelines(f"{program}: warning: {printable(warning)}\n" for warning in warnings)


class Screen:
    """Replaces the lines that it has drawn on a terminal with new ones, which are cut to the size of the window."""

    def __init__(self) -> None:
        self._lines_drawn = 0

    def draw(self, lines: Sequence[str]) -> None:
        columns, rows = shutil.get_terminal_size()
        # A line that has scrolled out of the window could not be erased. The last row is for the cursor.
        rows_free = max(rows - 1, 2)
        wrapped = [part for line in lines[: rows_free + 1] for part in _wrapped(printable(line), columns)]
        if len(wrapped) > rows_free:
            wrapped[rows_free - 1 :] = [shortened("… more lines do not fit into the window", columns)]
        erase = _UP_AND_ERASE.format(lines=self._lines_drawn) if self._lines_drawn else ""
        sys.stdout.write(erase + "".join(f"{line}\n" for line in wrapped))
        sys.stdout.flush()
        self._lines_drawn = len(wrapped)


def _wrapped(line: str, width: int) -> list[str]:
    """Split a line where the terminal would, so that the rows that it takes can be counted."""
    parts, used = [""], 0
    for character in line:
        if used + width_of(character) > width:
            parts.append("")
            used = 0
        parts[-1] += character
        used += width_of(character)
    return parts
