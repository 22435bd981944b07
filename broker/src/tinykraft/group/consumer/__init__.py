"""Consumer groups of KIP-848: each member moves towards its target by itself, and the others go on reading."""
