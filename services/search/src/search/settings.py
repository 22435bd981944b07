"""Settings of the search service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "search"
INSTALLED_APPS = [*COMMON_APPS, "search"]
DATABASES = {"default": environment.database()}
if "init_command" in DATABASES["default"]["OPTIONS"]:
    # SQLite need not wait for the disk: commits that a power failure takes are read from the log again.
    DATABASES["default"]["OPTIONS"]["init_command"] += " PRAGMA synchronous=NORMAL;"
GROUP = "search"
REBUILD = "search.rebuilding.rebuild"
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
COMMENT_URL = environment.url("COMMENT_URL", ("http", "https"), "http://127.0.0.1:8002")
# The worker has read the log from its beginning, so it need not apply what a purge only repeats.
SKIPS_REDUNDANT_EVENTS = True
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]
SERVER_HOOKS = ["board_rules.reading.lease.follow"]
