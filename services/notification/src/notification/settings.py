"""Settings of the notification service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "notification"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.inbox", "notification"]
DATABASES = {"default": environment.database()}
INBOX_GROUP = GROUP = "notification"
INBOX_IN_BATCHES = True
# The handlers need only the database, so long retry delays would fix nothing and would hold up other notifications.
INBOX_RETRY_DELAYS = (0.1, 0.2)
# The board creates its topics itself. One that the broker created by default would have too few partitions, and expire events.
OUTBOX_CREATES_TOPICS = False
REBUILD = "notification.rebuilding.rebuild"
# A purge of deleted texts republishes all other data to Kafka. The worker has applied those events before, and skips the copies.
SKIPS_REDUNDANT_EVENTS = True
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]
SERVER_HOOKS = ["board_rules.reading.lease.follow"]
