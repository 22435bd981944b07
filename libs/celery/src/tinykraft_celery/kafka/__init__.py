"""A small Kafka client: an idempotent producer, a reader without a group, and a share group consumer (KIP-932)."""
