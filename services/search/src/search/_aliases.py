"""Maps the former names in this package to today's, so that old imports keep working (see `tinykraft_wire.aliases`)."""

ALIASES = {
    "search.entries:CHECKED_TOGETHER": "search.entries:PERMISSION_BATCH_SIZE",
    "search.marking:LEAD": "search.marking:LEADING_CONTEXT_MAX",
    "search.origins": "search.owners",  # A module.
    "search.consumer": "search.indexing",
    "search.positions:Standing": "search.positions:Freshness",  # A name in a module.
    "search.positions:IndexPositions.standing": "freshness",  # A method or attribute of a class.
    "search.owners:TIMEOUT_SECONDS": "board_rules.reading._lag:TIMEOUT_SECONDS",
    "search.projection:Indexing": "search.indexing:Indexing",
    "search.projection:Data": "search._retired:Data",
    "search.projection:HANDLERS": "search._retired:HANDLERS",
    "search.projection:article_deleted": "search._retired:article_deleted",
    "search.projection:article_hidden": "search._retired:article_hidden",
    "search.projection:article_written": "search._retired:article_written",
    "search.projection:comment_deleted": "search._retired:comment_deleted",
    "search.projection:comment_written": "search._retired:comment_written",
    "search.rebuilding:alone": "search.rebuilding:rebuild_lock",
    "search.text:SINGULAR_MIN": "search.english:SINGULAR_MIN",
    "search.text:plain": "search.markdown:to_plain_text",
    "search.text:shown": "search.markdown:to_excerpt_text",
    "search.text:singular": "search.english:singular",
    "search.selectors:Page.standing": "freshness",
    "search.selectors:Page.__init__(standing)": "freshness",  # A parameter.
    "search.selectors:state_of(standing)": "freshness",
}
