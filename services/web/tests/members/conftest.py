"""Visitors of the pages. These pages have queries of their own, so they run on both databases."""

from page_visitor import guest, join

__all__ = ["guest", "join"]
