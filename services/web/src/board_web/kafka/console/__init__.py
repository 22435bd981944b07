"""The console: web pages that show the board's Kafka cluster, as it is now or as it was in the last ten minutes."""
