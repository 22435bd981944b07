"""The search service. It builds a full-text index of articles and comments from Kafka events, on SQLite or PostgreSQL."""

from tinykraft_wire import aliases

from search._aliases import ALIASES

aliases.install(ALIASES)  # Keeps the former import paths of renamed modules and names working.
