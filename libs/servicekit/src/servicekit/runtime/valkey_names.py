"""The names of servicekit's Valkey keys and Pub/Sub channels, and those that the command line shares with a service.

All services use one Valkey, so each package lists its names in a module `valkey_names`, and builds none elsewhere.
A placeholder is filled with `format`, and stands for text without a colon. `{service}` is the setting SERVICE.
Stored data and running releases depend on these names, so they must not change.
"""

from enum import StrEnum

SERVICE_KEY = "servicekit:service-key"
REVOKED_TOKENS = "board_web:revoked-tokens"  # Both a key and a channel. Web writes the list, and all services read it.
REVOKED_TOKENS_SERVER = "board_web:revoked-tokens-server"  # The run_id of the server that has stored REVOKED_TOKENS.
SCHEDULER_LEASE = "{service}:scheduler:{job}"
UPKEEP_NOTE = "board:note:{name}"  # The command line's note on the last backup or purge, which web shows.

CHANGES_CHANNEL = "changes"
RECENT_CHANGE = "changed:{subject}"  # All services share these keys.
RELAY_CHANNEL = "outbox:{service}"
WORK_CHANNEL = "work:{service}"
OUTBOX_WATERMARK = "{service}:outbox-watermark"
# All services share these three keys: a stream, a string and a hash (`servicekit.outbox.version_notes`).
VERSION_NOTES = "servicekit:version-notes"
VERSION_NOTES_HEAD = "servicekit:version-notes-head"
VERSION_NOTES_COVERAGE = "servicekit:version-notes-coverage"
LOG_CHECKS = "log-checks:{source}"

# A projection has the name of its service. `servicekit.projections.keys` lays out the keys of a generation.
PROJECTION_GENERATION = "{projection}:{generation}"
PROJECTION_POINTER = "{projection}:live"
PROJECTION_OLDEST_POINTER = "{projection}:generation"
PROJECTION_REBUILD_LOCK = "{projection}:rebuild"
PROJECTION_FULL = "{projection}:full"
PROJECTION_CHANNEL = "{projection}:news"
PROJECTION_NOTE = "{projection}:{note}"


class Note(StrEnum):
    """The values of `{note}`."""

    COMPARISON = "comparison"  # The bookmark and the last report of the comparison.
    TOPIC_IDS = "topic-ids"  # The last known id of each topic.
    REPLACED_TOPICS = "replaced-topics"  # The topics that were ever recreated.
