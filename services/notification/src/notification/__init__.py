"""The notification service. It notifies members of comments, replies, mentions, new posts and the decisions of staff."""

from tinykraft_wire import aliases

from notification._aliases import ALIASES

aliases.install(ALIASES)
