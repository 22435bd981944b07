"""The comment service: comments in threads."""

from tinykraft_wire import aliases

from comment._aliases import ALIASES

aliases.install(ALIASES)
