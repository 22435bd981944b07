"""Tells a measurement that this machine cannot make from one that failed."""


class NotRun(Exception):
    """A program or a permission is missing. The message names it."""
