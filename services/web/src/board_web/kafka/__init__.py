"""What shows and teaches Kafka: the console, the lessons, and the console without a board."""
