"""What the web service, which owns members' blocks, shares with the notification service, which has a copy of them."""

# On this Pub/Sub channel of Valkey, the notification service announces that it has changes of blocks for web to collect.
CHANGES_CHANNEL = "block-changes"
