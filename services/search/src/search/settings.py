"""Settings of the search service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "search"
INSTALLED_APPS = [*COMMON_APPS, "search"]
DATABASES = {"default": environment.database()}
if "init_command" in DATABASES["default"]["OPTIONS"]:
    # SQLite need not fsync each commit, because commits that a power failure loses are read from Kafka again.
    DATABASES["default"]["OPTIONS"]["init_command"] += " PRAGMA synchronous=NORMAL;"
GROUP = "search"
REBUILD = "search.rebuilding.rebuild"
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
COMMENT_URL = environment.url("COMMENT_URL", ("http", "https"), "http://127.0.0.1:8002")
# A purge of deleted texts republishes all other data to Kafka. The worker has applied those events before, and skips the copies.
SKIPS_REDUNDANT_EVENTS = True
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]
SERVER_HOOKS = ["board_rules.reading.lease.follow"]
