"""Settings of the comment service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "comment"
WSGI_APPLICATION = "comment.wsgi.application"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.ids", "servicekit.outbox", "board_rules.decisions", "board_rules.posting", "comment"]
DATABASES = {"default": environment.database()}
# Topics are created at deployment. One that the broker created with its defaults would have too few partitions, and lose events.
OUTBOX_CREATES_TOPICS = False
# Note each change in Valkey. The web service caches a much-read post for a second, and bypasses that cache after a change.
OUTBOX_NOTES_CHANGES = True
# These events take a text away, so the read models learn of them at once, also while the relay or a consumer stands still.
OUTBOX_NOTED_VERSIONS = dict.fromkeys(("comment.updated", "comment.deleted"), "comment_id")
# Writes the database's current state to Kafka again, to repair or shorten the log.
REPUBLISH = "comment.upkeep.republishing.PUBLISHER"
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
READ_VIEW_URL = environment.url("READ_VIEW_URL", ("http", "https"), "http://127.0.0.1:8004")
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]  # Enforces who may read which board.
SERVER_HOOKS = [
    "board_rules.reading.lease.follow",  # Run at startup: keeps the cached copy of those read permissions current.
    "servicekit.rest.service_key.load",  # The article service sends this key before it deletes a post.
]
