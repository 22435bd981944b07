"""tinykraft-wire: Kafka's wire protocol and record format, without a broker.

- `protocol`  every message in every version, and its codec
- `record`    record batches: header, checksum, compression, records
- `client`    connections, with and without I/O; SASL and TLS settings; partitioning and assignments
- `tls`       TLS contexts from Kafka's `ssl.*` settings
- `aliases`   keeps former import paths working, for all distributions of this project

It has no producer or consumer: finding leaders and retrying are left to the caller.
"""

from tinykraft_wire._aliases import ALIASES
from tinykraft_wire.aliases import install

__version__ = "1.4.0"

install(ALIASES)
