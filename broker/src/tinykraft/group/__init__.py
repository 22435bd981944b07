"""The group coordinator, which keeps groups and their committed offsets in `__consumer_offsets`. Start at `manager`."""
