"""Tells HTML tables of data from those that only lay out a mail, and gives their cells the plain grid that Markdown needs."""

from bs4 import Tag

COLUMNS_MAX = 30
CELL_MAX = 500  # Characters. A table with a longer cell and without headings is taken for a layout.
Row = list[Tag | None]  # None is a place that another cell spans, or that a short row leaves empty.


def data_rows(table: Tag) -> list[Row]:
    """Return rows of equal length, or none if the table is a layout."""
    if table.get("role") == "presentation" or table.find(["table", "blockquote", "pre", "h1", "h2"]):
        return []
    if not table.find("th") and any(len(cell.get_text(strip=True)) > CELL_MAX for cell in table.find_all("td")):
        return []
    rows = _grid(table)
    if sum(_filled_cells(row) > 1 for row in rows) < 2 and not table.find("th"):
        return []
    width = max(map(len, rows), default=0)
    return [row + [None] * (width - len(row)) for row in rows if row]


def markdown(rows: list[list[str]]) -> str:
    """Return a table of converted cells. Markdown requires headings, so the first row serves as such."""
    underline = ["---"] * len(rows[0])
    return "\n".join(f"| {' | '.join(cells)} |" for cells in [rows[0], underline, *rows[1:]])


def number(element: Tag, attribute: str, default: int) -> int:
    """Return the value of a numeric attribute, or the default if it is missing or absurd."""
    value = str(element.get(attribute, "")).strip()
    return int(value) if value.isdecimal() and len(value) <= 6 else default


def _grid(table: Tag) -> list[Row]:
    rows = []
    free_from: dict[int, int] = {}  # For each column, the first row that no cell from above spans.
    for index, element in enumerate(table.find_all("tr")):
        row: Row = []
        for cell in element.find_all(["td", "th"]):
            while free_from.get(len(row), 0) > index:
                row.append(None)
            width = max(1, number(cell, "colspan", 1))
            if len(row) + width > COLUMNS_MAX:
                return []
            for offset in range(width):
                free_from[len(row)] = index + number(cell, "rowspan", 1)
                row.append(None if offset else cell)
        rows.append(row)
    return rows


def _filled_cells(row: Row) -> int:
    return sum(1 for cell in row if cell and cell.get_text(strip=True))
