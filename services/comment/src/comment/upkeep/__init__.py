"""Maintenance: importing comments, repairing an import, publishing stored data to Kafka again, and erasing deleted data."""
