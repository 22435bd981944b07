"""Django's settings. Addresses and passwords come from the environment, which ./board and Docker Compose set."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "$package"
WSGI_APPLICATION = "$package.wsgi.application"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.inbox", SERVICE]
DATABASES = {"default": environment.database()}

INBOX_GROUP = GROUP = "$name"  # The consumer group.
INBOX_START = "earliest"  # The rows come from the log, so a new database reads all of it, whatever the group has committed.
INBOX_IN_BATCHES = True  # The events of one poll share a transaction, which is much faster.
INBOX_RETRY_DELAYS = (1, 2)  # The seconds before each retry of a failed event. Then it becomes a dead letter.
OUTBOX_CREATES_TOPICS = False  # The board creates the topics when it starts.
REBUILD = "$package.consumers.rebuild"

# These enforce who may read which board.
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]
SERVER_HOOKS = ["board_rules.reading.lease.follow"]
