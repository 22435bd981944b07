"""The blocking Kafka client of the commands: connections, retries, producing, consuming and admin requests."""
