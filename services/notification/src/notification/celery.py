"""The Celery application, for `celery -A notification` and `manage.py worker`. Its broker is Kafka.

This service has no tasks yet. services/README.md says how to add one.
"""

import os

from servicekit.tasks.jobs import get_celery_application

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "notification.settings")
app = get_celery_application()
