"""The notification service. It notifies members of comments, replies, mentions, new posts and the decisions of staff."""
