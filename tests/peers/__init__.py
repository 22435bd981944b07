"""Real external programs for the tests: Apache Kafka with its clients and tools, PostgreSQL, Valkey, proxies and S3 servers."""
