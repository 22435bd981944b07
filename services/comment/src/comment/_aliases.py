"""Former import paths of this service, and where each leads today (see `tinykraft_wire.aliases`)."""

ALIASES = {
    "comment.news_api": "comment.new_counts_api",
    "comment.news_api:NewsQuery": "comment.new_counts_api:NewCountsQuery",
    "comment.news_api:NewsView": "comment.new_counts_api:NewCountsView",
    "comment.api:WriterQuery": "comment.writers_api:WriterQuery",
    "comment.api:WriterView": "comment.writers_api:CommentsView",
    "comment.articles:QUIET_SECONDS": "comment.articles:CIRCUIT_OPEN_SECONDS",
    "comment.articles:REMEMBERED_MAX": "comment.articles:CACHE_ENTRIES_MAX",
}
