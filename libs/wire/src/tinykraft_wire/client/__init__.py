"""The building blocks of a Kafka client, used by the command line tools, the console, and brokers that call each other.

- `frames`, `exchange`, `blocking`: framing, a connection's state machine without I/O, and a connection on a blocking socket
- `security`, `spelling`, `client_file`: TLS and SASL settings, under Java's or librdkafka's property names
- `login`, `scram`, `access_tokens`, `unsigned_tokens`: the SASL mechanisms, and OAuth tokens
- `properties`, `jaas`: parsers for Java's properties files and JAAS configurations
- `retriable`, `partitioner`, `consumer_protocol`, `aborted`: the rules that Kafka's clients follow
- `offers`, `rights`, `failover`: checks of features and ACLs, and timeouts, for users of librdkafka
- `delivery_reports`: whether a report of one of its producers proves that the record is stored
- `closing`, `process_exit`: closing one of its consumers without a deadlock, and exiting without a crash

Choosing a broker and retrying are left to the caller.
"""
