"""The wire client of the command line tools, of consoles, and of brokers for requests to each other.

- `frames`            bytes into frames
- `exchange`          one connection without its socket: versions, correlation, order, deadlines
- `blocking`          an `exchange` on a blocking socket
- `security`          TLS and a login, from a client's properties; `spelling`: Java's names and librdkafka's
- `login`             the client's side of SASL; `scram`: what both sides compute
- `access_tokens`     OAuth tokens from a provider or a file; `unsigned_tokens`: those for tests
- `properties`        properties files; `jaas`: JAAS text
- `retriable`         which errors are worth a retry
- `partitioner`       the partition of a key, as Kafka's clients choose it
- `consumer_protocol` subscriptions, assignments and the range assignor of a classic group

Not here: which broker to ask (`cli.cluster`), and retries.
"""
