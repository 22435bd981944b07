"""The article service: articles and likes."""

from tinykraft_wire import aliases

from article._aliases import ALIASES

aliases.install(ALIASES)
