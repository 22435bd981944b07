"""Settings of the comment service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "comment"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.ids", "servicekit.outbox", "board_rules.decisions", "board_rules.posting", "comment"]
DATABASES = {"default": environment.database()}
# A topic that the broker creates by itself has too few partitions, and deletes old events.
OUTBOX_CREATES_TOPICS = False
# The pages share a post among a crowd of readers until it changes.
OUTBOX_NOTES_CHANGES = True
REPUBLISH = "comment.republishing.PUBLISHER"
# A day begins at midnight here.
BOARD_ZONE = environment.zone("BOARD_ZONE", "Asia/Seoul")
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
READ_VIEW_URL = environment.url("READ_VIEW_URL", ("http", "https"), "http://127.0.0.1:8004")
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]
SERVER_HOOKS = ["board_rules.reading.lease.follow"]
