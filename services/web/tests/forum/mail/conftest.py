"""Imports the fixtures that simulate visitors of the pages."""

from page_visitor import guest, join, pytest_generate_tests

__all__ = ["guest", "join", "pytest_generate_tests"]
