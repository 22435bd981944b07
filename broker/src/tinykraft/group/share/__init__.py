"""The membership of share groups (KIP-932): members take their targets at once, since no partition is theirs alone."""
