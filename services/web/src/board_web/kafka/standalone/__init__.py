"""The console for any Kafka cluster, in one process without a board: `./board console` (ADR 0194)."""
