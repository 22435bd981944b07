"""Former import paths of this package, and their current ones. `tinykraft_wire.aliases` explains the rows."""

ALIASES = {
    "board_cli.upkeep.backups.places:sync": "board_cli.files:sync",
}
