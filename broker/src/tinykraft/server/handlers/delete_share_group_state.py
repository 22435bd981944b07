"""DeleteShareGroupState (API key 86), version 0: remove the state of share partitions."""

from tinykraft.server.share_state import handle, refuse

__all__ = ["handle", "refuse"]
