"""A simulated exactly-once application, whose workers read inputs and write outputs and offsets in Kafka transactions."""
