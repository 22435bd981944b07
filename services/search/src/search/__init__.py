"""The search service: finds articles and comments by their words."""

from tinykraft_wire import aliases

from search._aliases import ALIASES

aliases.install(ALIASES)
