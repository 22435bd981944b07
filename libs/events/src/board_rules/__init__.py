"""The rules that several services of the board must agree on: posting limits, the moderation log, mentions and excerpts."""

from tinykraft_wire.aliases import install

from board_rules._aliases import ALIASES

install(ALIASES)
