"""Moderation: members' reports and blocks, the pages for staff, and the public log of their decisions."""
