"""Reads the cells of a CSV or xlsx file as text, whatever its encoding and separator. `member_list` interprets them."""

import codecs
import csv
import io
import re
from collections.abc import Iterator
from functools import partial
from itertools import chain, islice

from django.core.exceptions import ValidationError
from django.utils.translation import gettext_lazy as _

from board_web.club import charsets

BYTES_MAX = 5 << 20
ROWS_MAX = 5000
COLUMNS_MAX = 100
CELL_MAX = 400  # Characters.
SAMPLE_MAX = 20_000  # The characters in which the separator is looked for.
SEPARATORS = "\t;|,:^~"  # Of two that are in as many lines, the earlier one is less likely to be part of a name.
TOO_LARGE = _("Choose a list of at most 5,000 rows and 5 MB. From a larger one, save only the names and addresses as CSV.")
UNREADABLE = _("This file cannot be read. Save it as .xlsx or CSV UTF-8 without a password, not as .xls, .ods or .numbers.")
# The encodings that staff can choose, by codec.
ENCODINGS = {
    "utf-8-sig": "UTF-8",
    "cp949": "CP949",
    "cp1252": "Windows-1252",
    "cp1250": "Windows-1250",
    "mac-roman": "Mac Roman",
    "cp1254": "Windows-1254",
    "cp1257": "Windows-1257",
    "iso8859-2": "ISO 8859-2",
    "cp850": "DOS 850",
    "cp1251": "Windows-1251",
    "cp1253": "Windows-1253",
    "cp1255": "Windows-1255",
    "cp1256": "Windows-1256",
    "cp932": "Shift JIS",
    "gb18030": "GB 18030",
    "cp950": "Big5",
}
# With the Chinese encodings among these, chardet takes many Korean tables for Chinese.
_GUESSED_ENCODINGS = ("cp949", "cp1252", "cp1250", "mac-roman", "cp1251", "cp932")
_ZIP_SIGNATURE = b"PK\3\4"
_OTHER_FORMAT = re.compile(r"\s*(<[!?]|<html|<table|%PDF|{\\rtf)", re.IGNORECASE)  # Many an .xls file is HTML.
_SEPARATOR_LINE = re.compile(r'"?sep=(?P<separator>.)[^\r\n]*\r?\n?', re.IGNORECASE)

_NumberedRows = Iterator[tuple[int, list[str]]]


def guess_text(content: bytes) -> charsets.Decoded | None:
    """Return the file's text in its likeliest encoding, or None for a workbook."""
    if content.startswith(_ZIP_SIGNATURE):
        return None
    if content.startswith(codecs.BOM_UTF8):  # The mark declares the encoding, so a damaged byte is no reason to guess.
        return charsets.Decoded.of(content, "utf-8-sig")
    return charsets.decode(content, _GUESSED_ENCODINGS)


def read(content: bytes | None, encoding: str = "") -> dict[str, dict[int, list[str]]]:
    """Return the rows that are not empty, by sheet and number. Raises ValidationError, which says how to save the file.

    `encoding` is the codec that staff have chosen for a CSV file. The rows of a workbook are `FormattedRow`s.
    """
    if content is None or len(content) > BYTES_MAX:
        raise ValidationError(TOO_LARGE)
    try:
        return _filled_rows(_sheets(content, encoding))
    except ValidationError:
        raise
    except Exception:  # noqa: BLE001 - openpyxl has no exception class for a damaged file
        raise ValidationError(UNREADABLE) from None


def _sheets(content: bytes, encoding: str) -> dict[str, _NumberedRows]:
    decoded = charsets.Decoded.of(content, encoding) if encoding else guess_text(content)
    if decoded is None:
        from board_web.club.staff.lists import workbooks  # noqa: PLC0415 - openpyxl is large and rarely needed

        return workbooks.read(content, COLUMNS_MAX)
    text = decoded.text
    if "\0" in text or _OTHER_FORMAT.match(text):
        raise ValidationError(UNREADABLE)
    return {"": enumerate(_csv_rows(text), 1)}


def _filled_rows(sheets: dict[str, _NumberedRows]) -> dict[str, dict[int, list[str]]]:
    found: dict[str, dict[int, list[str]]] = {}
    count = 0
    for title, rows in sheets.items():
        for number, row in rows:
            if not any(row):
                continue
            count += 1
            if count > ROWS_MAX:
                raise ValidationError(TOO_LARGE)
            _truncate(row, number)
            found.setdefault(title, {})[number] = row
    return found


def _truncate(row: list[str], number: int) -> None:
    """Cut a row to the limits, in place. Raises ValidationError if that would lose an address."""
    kept = [cell[:CELL_MAX] for cell in row[:COLUMNS_MAX]]
    if _count_addresses(kept) < _count_addresses(row):
        raise ValidationError(_("Row %(number)d is too long. Shorten it, or give each person a row.") % {"number": number})
    row[:] = kept


def _count_addresses(row: list[str]) -> int:
    return sum(cell.count("@") for cell in row)


def _csv_rows(text: str) -> Iterator[list[str]]:
    declared = _SEPARATOR_LINE.match(text)
    if declared:
        separator = declared["separator"]
        text = text[declared.end() :]  # Excel hides this line, so it has no number.
    else:
        separator = _commonest_separator(text)
    source = io.StringIO(text, newline=None)
    parse = partial(csv.reader, delimiter=separator, skipinitialspace=True)
    for line in source:
        next_line_at = source.tell()
        following_lines = islice(source, CELL_MAX)  # The parser takes these only while a quote is open.
        try:
            yield next(parse(chain([line], following_lines), strict=True))
        except csv.Error:  # A quote that is not closed properly ends with its line, so that it swallows no other rows.
            source.seek(next_line_at)
            yield next(parse([line]))


def _commonest_separator(text: str) -> str:
    unquoted = re.sub('"[^"]*"|mailto:', "", text[:SAMPLE_MAX])
    lines = unquoted.splitlines()
    return max(SEPARATORS, key=lambda separator: sum(separator in line for line in lines))
