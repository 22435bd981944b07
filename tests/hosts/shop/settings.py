"""The settings that the guides ask for."""

import os

SERVICE = os.environ["SHOP_SERVICE"]
SECRET_KEY = "only for tests"
INSTALLED_APPS = ["hosts.shop", "servicekit", "servicekit.outbox", "servicekit.inbox"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": os.environ["SHOP_DATABASE"],
        "OPTIONS": {"timeout": 60},  # On a busy machine, a writer may hold the lock for longer than SQLite's five seconds.
    }
}
KAFKA_BOOTSTRAP_SERVERS = os.environ["SHOP_KAFKA"]
CELERY_BROKER_URL = f"tinykraft://{KAFKA_BOOTSTRAP_SERVERS}"
CELERY_TASK_ACKS_LATE = True
CELERY_TASK_REJECT_ON_WORKER_LOST = True
