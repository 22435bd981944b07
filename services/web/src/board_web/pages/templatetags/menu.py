"""A template filter that tests whether the boards' names fit into one header row. Only templates for release 0.14 use it."""

from collections.abc import Sequence
from unicodedata import east_asian_width

from django import template

from board_web.clients.schemas import Board
from board_web.pages.templatetags.board import name

register = template.Library()
# The room on a desktop beside the rest of the header. A Korean syllable takes two columns.
BOARDS_MAX, COLUMNS_MAX = 8, 56


@register.filter
def fit_in_a_row(boards: Sequence[Board] | None) -> bool:
    names = [name(board) for board in boards or ()]
    return len(names) <= BOARDS_MAX and sum(1 + (east_asian_width(letter) == "W") for letter in "".join(names)) <= COLUMNS_MAX
