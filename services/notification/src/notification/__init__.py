"""The notification service: what members are told of comments, replies, mentions and the decisions of staff."""
