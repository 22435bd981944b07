"""Simulation runs in which the cluster is reconfigured under load: separate roles, racks, reassignments and voter changes."""
