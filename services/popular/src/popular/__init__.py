"""The popular service. It consumes Kafka events, and ranks each day's articles by their likes, comments and views in Valkey."""
