"""The rules that several services of the board must agree on: posting limits, the moderation log, mentions and excerpts."""
