"""A minimal Django project with the inbox, for `./board bench inbox`. Its SQLite database is in the working directory.

The variable SHOP_SETTINGS has further settings as a JSON object: the brokers, the group, the topic and INBOX_IN_BATCHES.
"""

import json
import os

from django.conf import settings
from django.core.management import execute_from_command_line

# With an fsync for each event, the disk would set the rate and hide what a gap in the offsets costs the consumer.
SQLITE = {"init_command": "PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL"}

if __name__ == "__main__":
    settings.configure(
        SERVICE="shop",
        INSTALLED_APPS=["servicekit", "servicekit.outbox", "servicekit.inbox", "shop"],
        DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.db", "OPTIONS": SQLITE}},
        DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
        **json.loads(os.environ["SHOP_SETTINGS"]),
    )
    execute_from_command_line()
