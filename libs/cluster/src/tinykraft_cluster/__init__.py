"""tinykraft-cluster: snapshots of a Kafka cluster as plain values, and the changes between two snapshots.

It uses only Kafka's public APIs, so it works with Apache Kafka as well. It never changes a cluster. Start with
`snapshots.take_snapshot`; README.md lists the modules.
"""
