"""Plans and carries out the replica moves of `tinykraft rebalance` and `tinykraft decommission`."""
