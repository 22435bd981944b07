"""Settings of the popular service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "popular"
WSGI_APPLICATION = "popular.wsgi.application"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.projections", "popular"]
GROUP = "popular"  # The Kafka consumer group. Its handlers are in consumers.py.
JOBS = {  # The periodic tasks, each with its interval in seconds.
    "popular.tasks.compare": environment.whole_number("BOARD_COMPARE_SECONDS", 600, smallest=1, largest=86_400),
    "popular.tasks.prune": 3600,
}
# The time zone of the days, until web has announced the site's (`board_rules.site_zone`).
BOARD_ZONE = environment.zone("BOARD_ZONE", "Asia/Seoul")
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
COMMENT_URL = environment.url("COMMENT_URL", ("http", "https"), "http://127.0.0.1:8002")
# To erase deleted texts from Kafka, all other data is published again. The consumer has applied that data, and skips the copies.
SKIPS_REDUNDANT_EVENTS = True
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]  # Enforces who may read which board.
SERVER_HOOKS = ["board_rules.reading.lease.follow"]  # Run at startup: keeps the cached copy of those read permissions current.
