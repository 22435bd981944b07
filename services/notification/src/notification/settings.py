"""Settings of the notification service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "notification"
WSGI_APPLICATION = "notification.wsgi.application"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.inbox", "notification"]
DATABASES = {"default": environment.database()}
INBOX_GROUP = GROUP = "notification"  # The Kafka consumer group. The inbox is a consumer with its offsets in the database.
INBOX_START = "earliest"  # The rows come from the log, so a new database reads all of it, whatever the group has committed.
INBOX_IN_BATCHES = True  # Handle all events of a poll in one transaction.
# The handlers need only the database, so long retry delays would fix nothing and would hold up other notifications.
INBOX_RETRY_DELAYS = (0.1, 0.2)
# Topics are created at deployment. One that the broker created with its defaults would have too few partitions, and lose events.
OUTBOX_CREATES_TOPICS = False
REBUILD = "notification.rebuilding.rebuild"  # What `manage.py rebuild` calls to repair the rows from Kafka's log.
# To erase deleted texts from Kafka, all other data is published again. The consumer has applied that data, and skips the copies.
SKIPS_REDUNDANT_EVENTS = True
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
COMMENT_URL = environment.url("COMMENT_URL", ("http", "https"), "http://127.0.0.1:8002")
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]  # Enforces who may read which board.
SERVER_HOOKS = ["board_rules.reading.lease.follow"]  # Run at startup: keeps the cached copy of those read permissions current.
