"""The parts of `./board backup` and `./board restore` (ADR 0047)."""
