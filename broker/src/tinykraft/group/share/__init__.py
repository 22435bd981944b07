"""The membership of share groups (KIP-932). Members take their target assignments at once, since partitions are shared."""
