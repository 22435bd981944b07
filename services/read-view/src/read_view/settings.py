"""Settings of the read-view service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "read_view"
WSGI_APPLICATION = "read_view.wsgi.application"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.projections", "read_view"]
GROUP = "read-view"  # The Kafka consumer group. Its handlers are in consumers.py.
# The periodic Celery tasks, each with its interval in seconds.
JOBS = {
    "read_view.tasks.compare": environment.whole_number("BOARD_COMPARE_SECONDS", 600, smallest=1, largest=86_400),
    "read_view.tasks.prune": 3600,
}
ARTICLE_URL = environment.url("ARTICLE_URL", ("http", "https"), "http://127.0.0.1:8001")
COMMENT_URL = environment.url("COMMENT_URL", ("http", "https"), "http://127.0.0.1:8002")
# To erase deleted texts from Kafka, a purge publishes all remaining data again. The worker has that data, and skips the copies.
SKIPS_REDUNDANT_EVENTS = True
MIDDLEWARE = [*MIDDLEWARE, "board_rules.reading.routes.ReadingMiddleware"]  # Enforces who may read which board.
SERVER_HOOKS = ["board_rules.reading.lease.follow"]  # Run at server start: keeps the cached read permissions current.
SERVER_PROCESSES = 2  # Most requests are reads, and one Python process can use only one core.
