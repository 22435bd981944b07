"""Former import paths of this package, and their current ones. `tinykraft_wire.aliases` explains the rows."""

ALIASES = {
    "playground.examples:Names.__init__(house)": "under_test",
    "playground.examples:PATIENCE_MS": "playground.examples:TIMEOUT_MS",
    "playground.journey:Journey.__init__(house)": "under_test",
    "playground.journey:LOOK_LATER_MS": "playground.journey:POLL_LATER_MS",
    "playground.journey:LOOK_MS": "playground.journey:POLL_MS",
    "playground.live:DEEDS": "playground.live:ACTIONS",
    "playground.live:KEPT": "playground.live:RETENTION",
    "playground.live:Live.house": "under_test",
    "playground.live:Live.mend(one)": "node_id",
    "playground.live:Live.news": "update",
    "playground.live:Live.part(one)": "node_id",
    "playground.replay:TOLD_EVERY_MS": "playground.replay:PROGRESS_EVERY_MS",
    "playground.stories:LOOK_MS": "playground.stories:POLL_MS",
    "playground.tab:Tab.news": "update",
    "playground.values:Cluster.__init__(ledger)": "oracle",
    "playground.values:Cluster.look": "snapshot",
    "playground.values:Watch.look": "poll",
}
