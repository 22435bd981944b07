"""Settings of the article service; everything that varies comes from the environment."""

import os

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "article"
WSGI_APPLICATION = "article.wsgi.application"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.ids", "servicekit.outbox", "board_rules.decisions", "board_rules.posting", "article"]
COMMENT_URL = environment.url("COMMENT_URL", ("http", "https"), "http://127.0.0.1:8002")
DATABASES = {"default": environment.database()}
# Topics are created at deployment. One that the broker created with its defaults would have too few partitions, and lose events.
OUTBOX_CREATES_TOPICS = False
# Note each change in Valkey. The web service caches a much-read post for a second, and bypasses that cache after a change.
OUTBOX_NOTES_CHANGES = True
# These events take a text away, so the read models learn of them at once, also while the relay or a consumer stands still.
OUTBOX_NOTED_VERSIONS = dict.fromkeys(("article.updated", "article.hidden", "article.deleted"), "article_id")
# Writes the database's current state to Kafka again, to repair or shorten the log.
REPUBLISH = "article.upkeep.republishing.PUBLISHER"
# A purge (erasing deleted texts from disk) stops rewriting a PostgreSQL table once a request has waited this long for the
# table, so that new posts are still listed within 2 s.
PURGE_BLOCKING_SECONDS = 1.3
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]
SERVER_HOOKS = ["servicekit.rest.service_key.load"]  # A deletion needs this key, also while Valkey is down.
READING_SCOPE = "article.audiences.scope"  # Tells ReadingMiddleware which boards a guest, a member or staff may read.
# With "members", guests read nothing, and staff cannot change that. The other two values open a site until staff choose.
_READERS = ("EVERYBODY", "PUBLIC", "MEMBERS")
BOARD_READING = environment.choice("BOARD_READING", _READERS, "").lower() if os.environ.get("BOARD_READING") else ""
