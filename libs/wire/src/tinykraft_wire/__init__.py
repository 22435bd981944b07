"""tinykraft-wire: Kafka's wire protocol and record format, without a broker.

- `protocol`  every message in every version, and its codec
- `record`    record batches: header, checksum, compression, records
- `client`    one connection without its socket, and the client's own algorithms (partitions of keys, assignments)
- `aliases`   keeps former import paths working, for all distributions of this project

Not here: sockets, clocks, files, retries. The owner of a connection brings its own.
"""

from tinykraft_wire._aliases import ALIASES
from tinykraft_wire.aliases import install

__version__ = "0.1.0"

install(ALIASES)
