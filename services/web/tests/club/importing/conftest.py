"""Imports the fixture that simulates members on the pages."""

from page_visitor import join

__all__ = ["join"]
