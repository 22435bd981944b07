"""Settings of the notification service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "notification"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.inbox", "notification"]
DATABASES = {"default": environment.database()}
INBOX_GROUP = GROUP = "notification"
INBOX_IN_BATCHES = True
# The handlers need only the database, so waiting cures none of their failures and would only delay other notifications.
INBOX_RETRY_DELAYS = (0.1, 0.2)
# A topic that the broker creates by itself has too few partitions, and deletes old events.
OUTBOX_CREATES_TOPICS = False
REBUILD = "notification.rebuilding.rebuild"
# The worker has read the log from its beginning, so it need not apply what a purge only repeats.
SKIPS_REDUNDANT_EVENTS = True
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]
SERVER_HOOKS = ["board_rules.reading.lease.follow"]
