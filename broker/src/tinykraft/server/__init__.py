"""The broker's Kafka protocol server: client connections, the table of APIs, and one handler for each API."""
