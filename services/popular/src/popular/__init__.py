"""The popular service. It consumes Kafka events, and ranks each day's articles by their likes, comments and views in Valkey."""

from tinykraft_wire import aliases

from popular._aliases import ALIASES

aliases.install(ALIASES)  # Keeps the former import paths of renamed modules and names working.
