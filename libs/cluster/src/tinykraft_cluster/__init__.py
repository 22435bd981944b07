"""tinykraft-cluster: snapshots of a Kafka cluster as plain values, and the changes between two snapshots.

It uses only Kafka's public APIs, so it works with Apache Kafka as well. It never changes a cluster. Start with
`snapshots.take_snapshot`; README.md lists the modules.
"""

from tinykraft_wire.aliases import install

from tinykraft_cluster._aliases import ALIASES

install(ALIASES)
