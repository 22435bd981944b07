"""Former import paths of this service, and where each leads today (see `tinykraft_wire.aliases`)."""

ALIASES = {
    "read_view.origins": "read_view.owners",
    "read_view.origins:Origins": "read_view.owners:OwningServices",
    "read_view.origins:PATIENCE_SECONDS": "read_view.owners:TIMEOUT_SECONDS",
    "read_view.origins:QUIET_SECONDS": "read_view.owners:CIRCUIT_OPEN_SECONDS",
    "read_view.origins:TURN_SECONDS": "read_view.owners:SLOT_TIMEOUT_SECONDS",
    "read_view.owners:OwningServices.answer_liked": "wait_for_liked",
    "read_view.owners:OwningServices.ask_liked": "request_liked",
    "read_view.projection:news": "read_view.projection:live_update",
    "read_view.projection:take_answers": "read_view.projection:take_responses",
    "read_view.selectors:Answer": "read_view.selectors:Result",
    "read_view.selectors:ORIGIN": "read_view.selectors:OWNER",
}
