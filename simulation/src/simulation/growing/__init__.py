"""Runs in which the cluster changes under its clients: separate roles, replicas that move, racks, and voters that change."""
