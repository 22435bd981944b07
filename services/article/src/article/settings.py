"""Settings of the article service; everything that varies comes from the environment."""

from servicekit.runtime import environment
from servicekit.settings import *

SERVICE = "article"
INSTALLED_APPS = [*COMMON_APPS, "servicekit.ids", "servicekit.outbox", "board_rules.decisions", "board_rules.posting", "article"]
DATABASES = {"default": environment.database()}
# A topic that the broker creates by itself has too few partitions, and deletes old events.
OUTBOX_CREATES_TOPICS = False
# The pages share a post among a crowd of readers until it changes.
OUTBOX_NOTES_CHANGES = True
REPUBLISH = "article.republishing.PUBLISHER"
# A day begins at midnight here.
BOARD_ZONE = environment.zone("BOARD_ZONE", "Asia/Seoul")
