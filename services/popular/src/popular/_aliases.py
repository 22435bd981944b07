"""Maps the former names in this package to today's, so that old imports keep working (see `tinykraft_wire.aliases`)."""

ALIASES = {
    "popular.comparison": "popular.upkeep.comparison",
    "popular.eviction": "popular.upkeep.eviction",
    "popular.projection:COMMENT_POINTS": "popular.scoring:COMMENT_POINTS",
    "popular.projection:LIKE_POINTS": "popular.scoring:LIKE_POINTS",
    "popular.projection:NOTHING": "popular._retired:NOTHING",
    "popular.projection:VIEW_POINTS": "popular.scoring:VIEW_POINTS",
    "popular.projection:handlers": "popular._retired:handlers",
    "popular.projection:make_projection": "popular._retired:make_projection",
    "popular.projection:take_views": "popular._retired:take_views",
    "popular.selectors:popular_list": "popular._retired:popular_list",
}
