"""tinykraft-wire: Kafka's wire protocol and record format, without a broker.

- `protocol`  every message in every version, and its codec
- `record`    record batches: header, checksum, compression, records
- `client`    connections, with and without I/O; SASL and TLS settings; partitioning and assignments
- `tls`       TLS contexts from Kafka's `ssl.*` settings

It has no producer or consumer: finding leaders and retrying are left to the caller.
"""

__version__ = "1.4.0"
