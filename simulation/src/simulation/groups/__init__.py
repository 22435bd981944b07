"""Simulated consumer groups (KIP-848) and share groups (KIP-932): their members, their faults, and their invariants."""
