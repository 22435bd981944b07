"""Moderation: what members report and whom they block, the pages of staff, and the public log of their decisions."""
