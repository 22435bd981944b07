"""Consumer groups of KIP-848: each member reconciles with its target assignment on its own, while the others keep reading."""
