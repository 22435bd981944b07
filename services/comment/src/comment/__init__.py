"""The comment service. It owns the threaded comments of articles, and publishes each change as a Kafka event."""
