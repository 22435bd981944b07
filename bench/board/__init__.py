"""Benchmarks of the message board: its pages, its cluster console, its maintenance commands and a large database."""
