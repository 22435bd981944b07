"""Client connections: accepting them, TLS and SASL login, reading requests and sending responses in order."""
