"""Maintenance: importing articles, repairing an import, and publishing stored data to Kafka again."""
