"""Former import paths of this package, and their current ones. `tinykraft_wire.aliases` explains the rows."""

ALIASES = {
    "tinykraft_celery.custody:NOTE_LIFE_S": "tinykraft_celery.custody:NOTE_TTL_S",
    "tinykraft_celery.intake:GATHER_S": "tinykraft_celery.intake:LINGER_S",
    "tinykraft_celery.send_buffer:OUTAGE_MEMORY_S": "tinykraft_celery.send_buffer:OUTAGE_WINDOW_S",
}
