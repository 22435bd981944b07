"""Consumer groups (KIP-848) and share groups (KIP-932): their members, their faults, and what they are promised."""
