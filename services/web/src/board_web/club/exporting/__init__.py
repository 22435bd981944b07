"""Writes the ZIP file of `./board export`: the boards in the format that `importing` reads, and the member list (ADR 0152)."""
