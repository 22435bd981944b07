"""The comment service. It owns the threaded comments of articles, and publishes each change as a Kafka event."""

from tinykraft_wire import aliases

from comment._aliases import ALIASES

aliases.install(ALIASES)
