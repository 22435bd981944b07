"""Imports the visitor fixtures. These pages make their own queries, so their tests run on both databases."""

from page_visitor import guest, join

__all__ = ["guest", "join"]
