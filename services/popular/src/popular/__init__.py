"""The popular service. It consumes Kafka events, and ranks recent articles by their likes, comments and viewers in Valkey."""
