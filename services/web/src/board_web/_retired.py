"""Released names that this package itself does not use. `_aliases` keeps them at their former paths."""

CHUNK_BYTES = 64 << 10
LIKE_POINTS, COMMENT_POINTS = 3, 2  # The score is defined in `popular.scoring`.
PAGES_SEARCHED_MAX = 10
