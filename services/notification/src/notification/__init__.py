"""The notification service: what members are told of comments, replies, mentions and the decisions of staff."""

from tinykraft_wire import aliases

from notification._aliases import ALIASES

aliases.install(ALIASES)
