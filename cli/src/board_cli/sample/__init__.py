"""Realistic sample data: users, posts of the last ten days, threads. Generated from the text files in this directory."""

from board_cli.sample.history import History, generate

__all__ = ["History", "generate"]
