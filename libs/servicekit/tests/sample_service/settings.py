"""Settings of the sample service: what every service has, a database and a relay."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "sample_service"
INSTALLED_APPS = [
    *COMMON_APPS,
    "servicekit.ids",
    "servicekit.inbox",
    "servicekit.outbox",
    "board_rules.decisions",
    "board_rules.posting",
]
DATABASES = {"default": environment.database()}
JOBS = {"sample_service.tasks.note": 1}
# `board_rules.reading` is type-checked with these settings, and needs this one.
ARTICLE_URL = ""
COMMENT_URL = ""
CONSOLE_HAS_DEAD_LETTERS = False  # The inbox's tests are about other people's projects, which have no console.
