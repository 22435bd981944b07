"""The read-view service: articles with their counts, as events have told of them."""

from tinykraft_wire import aliases

from read_view._aliases import ALIASES

aliases.install(ALIASES)
