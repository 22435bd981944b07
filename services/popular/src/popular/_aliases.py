"""Maps the former names in this package to today's, so that old imports keep working (see `tinykraft_wire.aliases`)."""

ALIASES = {
    "popular.projection:COMMENT_POINTS": "popular.scoring:COMMENT_POINTS",
    "popular.projection:LIKE_POINTS": "popular.scoring:LIKE_POINTS",
    "popular.projection:VIEW_POINTS": "popular.scoring:VIEW_POINTS",
}
