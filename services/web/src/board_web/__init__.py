"""The web service: the board's pages, and the accounts of the people who use them."""

from tinykraft_wire import aliases

from board_web._aliases import ALIASES

aliases.install(ALIASES)  # Keeps the former import paths of renamed modules and names working.
