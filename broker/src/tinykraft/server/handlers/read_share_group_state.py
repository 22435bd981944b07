"""ReadShareGroupState (API key 84), version 0: the state of share partitions, for their leader."""

from tinykraft.server.share_state import handle, refuse

__all__ = ["handle", "refuse"]
