"""The command `migrate check`, which reports what prevents a move to Apache Kafka, or back."""
