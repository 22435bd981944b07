"""Reads the cells of a CSV or xlsx file as text, whatever its encoding and separator. `member_list` interprets them."""

import csv
import io
import re
import warnings
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain, islice
from zipfile import ZIP_DEFLATED, ZipFile

from django.core.exceptions import ValidationError
from django.utils.translation import gettext_lazy as _

BYTES_MAX, ROWS_MAX, COLUMNS_MAX, CELL_MAX, SAMPLE_MAX = 5 << 20, 5000, 100, 400, 20_000
SEPARATORS = "\t;|,:^~"  # Of two that are in as many lines, the earlier one is less likely to be part of a name.
TOO_LARGE = _("Choose a list of at most 5,000 rows and 5 MB. From a larger one, save only the names and addresses as CSV.")
UNREADABLE = _("This file cannot be read. Save it as .xlsx or CSV UTF-8 without a password, not as .xls, .ods or .numbers.")
warnings.filterwarnings("ignore", module="openpyxl")  # Its warnings quote cells, and would reach the log.


def read(content: bytes | None) -> dict[str, dict[int, list[str]]]:
    """Return the rows that are not empty, by sheet and number. Raises ValidationError, which says how to save the file."""
    if content is None or len(content) > BYTES_MAX:
        raise ValidationError(TOO_LARGE)
    found: dict[str, dict[int, list[str]]] = {}
    try:
        sheets = _workbook(content) if content.startswith(b"PK\3\4") else {"": _table(_decode(content))}
        filled = ((title, number, row) for title, rows in sheets.items() for number, row in enumerate(rows, 1) if any(row))
        for count, (title, number, row) in enumerate(filled, 1):
            if count > ROWS_MAX:
                raise ValidationError(TOO_LARGE)
            found.setdefault(title, {})[number] = [str(cell or "")[:CELL_MAX] for cell in row[:COLUMNS_MAX]]
            if str(row).count("@") > str(found[title][number]).count("@"):  # An address was cut off.
                raise ValidationError(
                    _("Row %(number)d is too long. Shorten it, or give each person a row.") % {"number": number}
                )
    except Exception as error:  # noqa: BLE001 - openpyxl has no exception class for a damaged file
        raise (error if isinstance(error, ValidationError) else ValidationError(UNREADABLE)) from None
    return found


def _workbook(content: bytes) -> dict[str, Iterable[Sequence[object]]]:
    import openpyxl  # noqa: PLC0415 - it is large and rarely needed; it uses defusedxml by itself

    # Against a zip bomb, openpyxl gets an unpacked copy. Only deflate, and only `read(size)`, stop at the declared size.
    with ZipFile(io.BytesIO(content)) as packed, ZipFile(copy := io.BytesIO(), "w") as unpacked:
        parts = {part.filename: part for part in packed.infolist() if part.filename.endswith((".xml", ".rels"))}
        if sum(part.file_size for part in parts.values()) > BYTES_MAX:
            raise ValidationError(TOO_LARGE)
        for name, part in parts.items():
            unpacked.writestr(name, packed.open(part).read(part.file_size) if part.compress_type <= ZIP_DEFLATED else b"")
    sheets = openpyxl.load_workbook(copy, read_only=True, data_only=True, keep_links=False).worksheets
    area = {"max_row": 1 << 20, "max_col": COLUMNS_MAX, "values_only": True}  # The size that a sheet declares can be wrong.
    return {sheet.title: sheet.iter_rows(**area) for sheet in sheets if sheet.sheet_state == "visible"}


def _decode(content: bytes) -> str:
    with suppress(UnicodeError):
        return content.decode("utf-16" if content.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig")
    # Western text can be valid CP949 too, but then its apparent syllables touch Latin letters.
    if "\ufffd" not in (text := content.decode("cp949", "replace")) and re.search(r"(?<![A-Za-z])[가-힣](?![A-Za-z])", text):
        return text
    # No Western word has four such bytes in a row. That is another code page or a damaged file, which fails as ASCII.
    return content.decode("ascii" if re.search(rb"[\x80-\xff]{4}", content) else "cp1252")


def _table(text: str) -> Iterable[Sequence[object]]:
    if "\0" in text or re.match(r"\s*(<[!?]|<html|<table|%PDF|{\\rtf)", text, re.IGNORECASE):  # Many an .xls file is HTML.
        raise ValidationError(UNREADABLE)
    declared = re.match(r'"?sep=(.)[^\r\n]*\r?\n?', text, re.IGNORECASE)  # Excel hides this line, so it has no number.
    lines = re.sub('"[^"]*"|mailto:', "", text[:SAMPLE_MAX]).splitlines()
    separator = declared[1] if declared else max(SEPARATORS, key=lambda mark: sum(mark in line for line in lines))
    source = io.StringIO(text[declared.end() if declared else 0 :], None)
    parse = partial(csv.reader, delimiter=separator, skipinitialspace=True)
    for line in source:
        next_line_at = source.tell()
        try:
            yield next(parse(chain([line], islice(source, CELL_MAX)), strict=True))
        except csv.Error:  # A quote that is not closed properly ends with its line, so that it swallows no other rows.
            source.seek(next_line_at)
            yield next(parse([line]))
