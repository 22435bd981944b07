"""Former import paths of this service, and where each leads today (see `tinykraft_wire.aliases`)."""

ALIASES = {
    "search.origins": "search.owners",
    "search.positions:Standing": "search.positions:Freshness",
    "search.positions:IndexPositions.standing": "freshness",
    "search.rebuilding:alone": "search.rebuilding:rebuild_lock",
    "search.selectors:Page.standing": "freshness",
    "search.selectors:Page.__init__(standing)": "freshness",
    "search.selectors:state_of(standing)": "freshness",
}
