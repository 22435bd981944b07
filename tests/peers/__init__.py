"""Real external programs for the tests: Apache Kafka with its clients and tools, PostgreSQL, Valkey, Caddy and S3 servers."""
