"""Settings of the comment service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "comment"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.ids", "servicekit.outbox", "board_rules.decisions", "board_rules.posting", "comment"]
DATABASES = {"default": environment.database()}
# The board creates its topics itself. One that the broker created by default would have too few partitions, and expire events.
OUTBOX_CREATES_TOPICS = False
# Note each change in Valkey. The web service caches a much-read post for a second, and bypasses that cache after a change.
OUTBOX_NOTES_CHANGES = True
REPUBLISH = "comment.republishing.PUBLISHER"
# The time zone in which a day begins, for the comments of an article's first day.
BOARD_ZONE = environment.zone("BOARD_ZONE", "Asia/Seoul")
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
READ_VIEW_URL = environment.url("READ_VIEW_URL", ("http", "https"), "http://127.0.0.1:8004")
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]
SERVER_HOOKS = ["board_rules.reading.lease.follow"]
