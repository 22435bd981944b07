"""InitializeShareGroupState (API key 83), version 0: give share partitions a fresh state."""

from tinykraft.server.share_state import handle, refuse

__all__ = ["handle", "refuse"]
