"""Reads and builds Kafka record batches: header, checksum, compression and records. Only message format 2 is supported."""
