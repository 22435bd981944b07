"""The commands for replicas and leaders: `rebalance`, `decommission`, `reassign-partitions`, `leader-election`, `log-dirs`."""
