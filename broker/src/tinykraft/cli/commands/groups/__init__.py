"""The commands for groups of consumers: `groups`, `consumer-groups` and `share-groups`."""
