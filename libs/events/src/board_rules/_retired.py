"""Released names that this package itself does not use. `_aliases` keeps them at their former paths."""

SEQUENCE_MAX = 16  # The most code points in one emoji.
