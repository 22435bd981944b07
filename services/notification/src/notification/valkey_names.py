"""The names of this service's own Valkey keys. Those that web reads are in `board_rules.valkey_names`."""

SEQUENCE = "notification:drawn"  # The last sequence number that a publisher of badges has taken.
MEMBER_SEQUENCES = "notification:numbers"  # A hash from member id to the sequence number of the stored count.
# The heartbeats of the workers (Kafka consumers) that have partitions: a sorted set of "STATE WORKER", scored by expiry time.
WORKERS = "notification:workers"
ALIVE = "notification:alive"  # Exists while a worker runs. Its value is "current", or "behind" while any worker lags.
ENDS = "notification:ends"  # A hash from "TOPIC:PARTITION" to a time in milliseconds since the Unix epoch.
