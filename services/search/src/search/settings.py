"""Settings of the search service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "search"
WSGI_APPLICATION = "search.wsgi.application"
INSTALLED_APPS = [*COMMON_APPS, "search"]
DATABASES = {"default": environment.database()}
GROUP = "search"  # The Kafka consumer group. Its handlers are in consumers.py.
REBUILD = "search.rebuilding.rebuild"  # What `manage.py rebuild` calls to build the index anew from Kafka.
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
COMMENT_URL = environment.url("COMMENT_URL", ("http", "https"), "http://127.0.0.1:8002")
# To erase deleted texts from Kafka, a purge publishes all remaining data again. The worker has that data, and skips the copies.
SKIPS_REDUNDANT_EVENTS = True
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]  # Enforces who may read which board.
SERVER_HOOKS = ["board_rules.reading.lease.follow"]  # Run at server start: keeps the cached read permissions current.
