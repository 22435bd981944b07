"""ReadShareGroupStateSummary (API key 87), versions 0-1: how far share partitions have come."""

from tinykraft.server.share_state import handle, refuse

__all__ = ["handle", "refuse"]
