"""Former import paths of this package, and their current ones. `tinykraft_wire.aliases` explains the rows."""

ALIASES = {
    "playground.examples:PATIENCE_MS": "playground.examples:TIMEOUT_MS",
    "playground.journey:LOOK_LATER_MS": "playground.journey:POLL_LATER_MS",
    "playground.journey:LOOK_MS": "playground.journey:POLL_MS",
    "playground.live:KEPT": "playground.live:RETENTION",
    "playground.live:Live.house": "under_test",
    "playground.live:Live.news": "update",
    "playground.stories:LOOK_MS": "playground.stories:POLL_MS",
    "playground.tab:Tab.news": "update",
    "playground.values:Cluster.look": "snapshot",
    "playground.values:Watch.look": "poll",
}
