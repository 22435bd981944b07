"""Former import paths of this package, and their current ones. `tinykraft_wire.aliases` explains the rows."""

ALIASES = {
    "board_rules.reading._lag": "board_rules.reading.lag",
    "board_rules.excerpts:SEQUENCE_MAX": "board_rules._retired:SEQUENCE_MAX",
    "board_rules.mentions:is_address": "board_rules._retired:is_address",
    "board_rules.posting.limits:count": "board_rules.posting.limits:enforce_rate_limit",
    "board_rules.posting.rates:NEW_FOR": "board_rules.posting.rates:NEW_ACCOUNT_AGE",
}
