"""Settings of the popular service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "popular"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.consuming", "popular"]
GROUP = "popular"
JOBS = {
    "popular.tasks.compare": environment.whole_number("BOARD_COMPARE_SECONDS", 600, smallest=1, largest=86_400),
    "popular.tasks.prune": 3600,
}
PROJECTION = "popular.projection.make_projection"
# A day begins at midnight here.
BOARD_ZONE = environment.zone("BOARD_ZONE", "Asia/Seoul")
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
COMMENT_URL = environment.url("COMMENT_URL", ("http", "https"), "http://127.0.0.1:8002")
# The worker has read the log from its beginning, so it need not apply what a purge only repeats.
SKIPS_REDUNDANT_EVENTS = True
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]
SERVER_HOOKS = ["board_rules.reading.lease.follow"]
