"""Prints tables in the two layouts of Kafka's command line tools. Each column is as wide as its longest cell."""

from collections.abc import Sequence


def print_table(header: Sequence[str], rows: Sequence[Sequence[object]], widths: Sequence[int]) -> None:
    """Print a blank line and a table. `widths` are the minimum widths of the columns. The last column is not padded."""
    cells = [[str(cell) for cell in row] for row in [header, *rows]]
    wide = [max(least, *(len(row[column]) for row in cells[1:])) if rows else least for column, least in enumerate(widths)]
    print()
    for row in cells:
        filled = [cell.ljust(width) for cell, width in zip(row[:-1], wide, strict=False)]
        print(" ".join([*filled, row[-1]]))


def print_tabbed_table(header: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
    """Print a table in which every cell is padded and followed by a tab. Source: Kafka's ``ToolsUtils.prettyPrintTable``."""
    cells = [[str(cell) for cell in row] for row in [header, *rows]]
    widths = [max(len(row[column]) for row in cells) for column in range(len(header))]
    for row in cells:
        print("".join(f"{cell.ljust(width)}\t" for cell, width in zip(row, widths, strict=True)))
