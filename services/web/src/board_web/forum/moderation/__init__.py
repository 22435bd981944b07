"""Moderation: members' reports and lists of blocked users, the pages for staff, and the public log of their decisions."""
