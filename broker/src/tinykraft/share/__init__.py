"""Share groups (KIP-932) beyond their membership: who holds which record, and the state that outlives a leader."""
