"""Celery for a service's tasks and periodic jobs, with the Kafka cluster as its broker."""
