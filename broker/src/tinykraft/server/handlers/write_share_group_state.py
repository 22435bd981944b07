"""WriteShareGroupState (API key 85), versions 0-1: store what has changed in share partitions."""

from tinykraft.server.share_state import handle, refuse

__all__ = ["handle", "refuse"]
