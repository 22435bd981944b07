"""Former import paths of this service, and where each leads today (see `tinykraft_wire.aliases`)."""

ALIASES = {
    "search.origins": "search.owners",
}
