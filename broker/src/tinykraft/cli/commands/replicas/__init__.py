"""The commands that move replicas and leaders: `rebalance`, `decommission`, `reassign-partitions` and `leader-election`."""
