"""What `./board backup` and `./board restore` are made of (ADR 0047)."""
