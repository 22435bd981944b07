"""Reads the rows of an xlsx file. Import it only when needed, because openpyxl is large. openpyxl uses defusedxml by itself.

openpyxl's read-only mode does not tell which rows are hidden, and its normal mode creates an object for each cell of a merged
range, however large. So this module calls the parser that both modes use, which is not part of the documented API.
"""

import io
import re
import warnings
from collections.abc import Iterator
from contextlib import suppress
from typing import Any
from zipfile import ZIP_DEFLATED, BadZipFile, ZipFile

import openpyxl
from django.core.exceptions import ValidationError
from django.utils.translation import gettext_lazy as _
from openpyxl.cell.read_only import ReadOnlyCell
from openpyxl.cell.rich_text import CellRichText, TextBlock
from openpyxl.utils.escape import unescape
from openpyxl.worksheet._reader import FORMULA_TAG, WorkSheetParser

from board_web.club.staff.lists.cells import NO_RESULT, FormattedRow

UNPACKED_BYTES_MAX = 32 << 20
PARSED_BYTES_MAX = 5 << 20  # What is left without the empty cells. Parsed XML takes many times its size in memory.
# Spreadsheet programs write fewer XML elements than this into PARSED_BYTES_MAX. Each becomes an object, however short it is.
ELEMENTS_MAX = 400_000
TOO_LARGE = _(
    "Unpacked, a workbook may have at most 5 MB, or 32 MB with its formatted empty cells. "
    "Copy only the list into a new workbook, or save it as CSV UTF-8."
)
NO_SHEETS = _("No sheet of this workbook can be read. Save it as Excel Workbook (.xlsx), not as Strict Open XML.")
_STRICT_NAMESPACE = b"//purl.oclc.org/ooxml/spreadsheetml/main"
_EMPTY_CELL = re.compile(rb'<c r="[^<>]*(?:/>|></c>)')
warnings.filterwarnings("ignore", module="openpyxl")  # Its warnings quote cells, and would reach the log.


class _Parser(WorkSheetParser):  # type: ignore[misc]
    def parse_cell(self, element: Any) -> Any:
        """Tell a formula without a stored result from an empty cell. A result that is an empty text has the type `str`."""
        cell = super().parse_cell(element)
        is_formula = element.find(FORMULA_TAG) is not None
        if is_formula and cell["value"] is None and cell["data_type"] != "str":
            cell["value"] = NO_RESULT
        return cell


def read(content: bytes, columns_max: int) -> dict[str, Iterator[tuple[int, list[str]]]]:
    """Return the numbered rows of each visible sheet. Raises ValidationError, or any exception for a damaged file."""
    book = openpyxl.load_workbook(_unpacked(content), read_only=True, keep_links=False, rich_text=True)
    sheets = [sheet for sheet in book.worksheets if sheet.sheet_state == "visible"]
    if not sheets:
        raise ValidationError(NO_SHEETS)
    return {sheet.title: _rows(sheet, columns_max) for sheet in sheets}


def _unpacked(content: bytes) -> io.BytesIO:
    """Return an uncompressed copy of bounded size, so that no zip bomb reaches openpyxl."""
    copy = io.BytesIO()
    elements = 0
    with ZipFile(io.BytesIO(content)) as packed, ZipFile(copy, "w") as unpacked:
        parts = {part.filename: part for part in packed.infolist() if part.filename.endswith((".xml", ".rels"))}
        if sum(part.file_size for part in parts.values()) > UNPACKED_BYTES_MAX:
            raise ValidationError(TOO_LARGE)
        for name, part in parts.items():
            # Only deflate, and only `read(size)`, stop at the declared size.
            if part.compress_type > ZIP_DEFLATED:
                raise BadZipFile("unsupported compression")
            with packed.open(part) as source:
                xml = _EMPTY_CELL.sub(b"", source.read(part.file_size))
            elements += xml.count(b"<") - xml.count(b"</")
            if copy.tell() + len(xml) > PARSED_BYTES_MAX or elements > ELEMENTS_MAX:
                raise ValidationError(TOO_LARGE)
            if _STRICT_NAMESPACE in xml:  # openpyxl does not support this format.
                raise ValidationError(NO_SHEETS)
            unpacked.writestr(name, xml)
    return copy


def _rows(sheet: Any, columns_max: int) -> Iterator[tuple[int, list[str]]]:
    book = sheet.parent
    with sheet._get_source() as source:
        parser = _Parser(
            source, sheet._shared_strings, data_only=True, epoch=book.epoch, date_formats=book._date_formats, rich_text=True
        )
        for number, parsed_cells in parser.parse():
            cells = [ReadOnlyCell(sheet, **cell) for cell in parsed_cells if cell["column"] <= columns_max]
            attributes = parser.row_dimensions.pop(str(number), {})
            yield number, _row(cells, attributes)


def _row(cells: list[Any], attributes: dict[str, str]) -> FormattedRow:
    filled = {cell.column - 1: cell for cell in cells if cell.value is not None}
    width = max(filled, default=-1) + 1
    texts = [""] * width
    for column, cell in filled.items():
        texts[column] = unescape(str(cell.value))  # A carriage return is stored as `_x000D_`.
    struck_columns = {column for column, cell in filled.items() if _is_struck(cell)}
    is_hidden = attributes.get("hidden") in ("1", "true") or attributes.get("ht") == "0"  # `ht` is the height.
    return FormattedRow(texts, is_hidden=is_hidden, struck_columns=struck_columns)


def _is_struck(cell: Any) -> bool:
    """Return whether the cell, or a part of its text, is struck out."""
    fonts = []
    with suppress(IndexError, TypeError):  # Some programs refer to a missing style, or leave its number empty.
        fonts.append(cell.font)
    if isinstance(cell.value, CellRichText):
        fonts.extend(part.font for part in cell.value if isinstance(part, TextBlock))
    return any(font.strike for font in fonts)
