"""Settings of the article service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "article"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.ids", "servicekit.outbox", "board_rules.decisions", "board_rules.posting", "article"]
DATABASES = {"default": environment.database()}
# The board creates its topics itself. One that the broker created by default would have too few partitions, and expire events.
OUTBOX_CREATES_TOPICS = False
# Note each change in Valkey. The web service caches a much-read post for a second, and bypasses that cache after a change.
OUTBOX_NOTES_CHANGES = True
REPUBLISH = "article.republishing.PUBLISHER"
# The time zone in which a day begins, for the likes of an article's first day.
BOARD_ZONE = environment.zone("BOARD_ZONE", "Asia/Seoul")
# A purge gives up rewriting a PostgreSQL table when a request has waited this long, so that new posts are listed within 2 s.
PURGE_BLOCKING_SECONDS = 1.3
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]
READING_SCOPE = "article.audiences.scope"
# With "members", guests read nothing, and staff cannot change that. Otherwise the choice of staff counts.
BOARD_READING = environment.choice("BOARD_READING", ("EVERYBODY", "PUBLIC", "MEMBERS"), "everybody").lower()
