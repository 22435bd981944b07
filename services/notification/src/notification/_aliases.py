"""Former import paths of this service, and where each leads today (see `tinykraft_wire.aliases`)."""

ALIASES = {
    "notification.mentions": "board_rules.mentions",
    "notification.announcing:SILENCE_SECONDS": "notification.announcing:PROGRESS_TIMEOUT_SECONDS",
    "notification.announcing:Announcer.turn": "run_once",
    "notification.api:OwnView.answer": "respond",
}
