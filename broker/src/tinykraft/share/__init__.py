"""The record delivery of share groups (KIP-932): which member holds which record, and the stored state that outlives a leader."""
