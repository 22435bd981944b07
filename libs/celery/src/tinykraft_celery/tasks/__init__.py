"""The life cycle of a task on Kafka: sending, delaying, prefetching, acknowledging and dead-lettering."""
