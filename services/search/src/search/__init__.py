"""The search service. It builds a full-text index of articles and comments from Kafka events, on SQLite or PostgreSQL."""
