"""Maps the former names in this package to today's, so that old imports keep working (see `tinykraft_wire.aliases`)."""

ALIASES = {
    "search.origins": "search.owners",  # A module.
    "search.positions:Standing": "search.positions:Freshness",  # A name in a module.
    "search.positions:IndexPositions.standing": "freshness",  # A method or attribute of a class.
    "search.rebuilding:alone": "search.rebuilding:rebuild_lock",
    "search.selectors:Page.standing": "freshness",
    "search.selectors:Page.__init__(standing)": "freshness",  # A parameter.
    "search.selectors:state_of(standing)": "freshness",
}
